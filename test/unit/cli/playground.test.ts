import { expect, test } from '@jest/globals';
import { DelayLine } from '../../../cli/demo/playground/link-faults.ts';
import { buildLinks } from '../../../cli/demo/playground/topology.ts';

test.each([1, 2, 3, 4, 5])('links %i peers as a full mesh', (count) => {
  expect(buildLinks(count)).toHaveLength((count * (count - 1)) / 2);
});

test.each([6, 7, 8, 9, 10, 11, 12])(
  'links %i peers as a ring with shortcuts, one of which connects two voters',
  (count) => {
    const pairs = buildLinks(count);
    expect(pairs).toContainEqual(['peer1', 'peer3']);
    for (let peer = 1; peer <= count; peer++) {
      const peerLinks = pairs.filter((pair) => pair.includes(`peer${peer}`));
      expect(peerLinks.length).toBeGreaterThanOrEqual(3);
      expect(peerLinks.length).toBeLessThanOrEqual(4);
      const nextInRing = `peer${(peer % count) + 1}`;
      expect(peerLinks.flat()).toContain(nextInRing);
    }
  },
);

test("keeps messages in order when a link's delay is removed", async () => {
  const line = new DelayLine();
  const received: string[] = [];
  line.after(5, () => received.push('slow'));
  line.after(0, () => received.push('fast'));
  await new Promise<void>((resolve) => line.after(5, resolve));
  expect(received).toEqual(['slow', 'fast']);
});
