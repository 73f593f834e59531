import { expect, test } from '@jest/globals';
import { DelayLine } from '../../../cli/demo/playground/faulty-transport.js';
import { buildLinks } from '../../../cli/demo/playground/topology.js';

test.each([1, 2, 3, 4, 5])('%i peers are a mesh', (count) => {
  expect(buildLinks(count)).toHaveLength((count * (count - 1)) / 2);
});

test.each([6, 7, 8, 9, 10, 11, 12])('%i peers are a ring with a few chords, one between voters', (count) => {
  const pairs = buildLinks(count);
  expect(pairs).toContainEqual(['peer1', 'peer3']);
  for (let peer = 1; peer <= count; peer++) {
    const own = pairs.filter((pair) => pair.includes(`peer${peer}`));
    expect([3, 4]).toContain(own.length);
    expect(own.flat()).toContain(`peer${(peer % count) + 1}`);
  }
});

test('nothing overtakes on a link that has become fast again', async () => {
  const [line, came] = [new DelayLine(), [] as string[]];
  line.after(5, () => came.push('slow'));
  line.after(0, () => came.push('fast'));
  await new Promise<void>((resolve) => line.after(5, resolve));
  expect(came).toEqual(['slow', 'fast']);
});
