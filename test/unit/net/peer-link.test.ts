import { expect, test } from '@jest/globals';
import type { LinkId } from '../../../src/model/base/ids.ts';
import { computeBacklogLimit, PeerLink } from '../../../src/net/peer-link.ts';

const MB = 2 ** 20;

/** Creates links whose remote ends never read any data. */
function createUnreadLinks(count: number): { send(): void; getBacklog(): number; closed: readonly string[] } {
  const closed: string[] = [];
  const owner = {
    firstMessage: () => undefined,
    receiving: () => undefined,
    received: () => undefined,
    closed: (_: LinkId, reason: string) => closed.push(reason),
  };
  const links = Array.from({ length: count }, (_, i) => {
    let bytes = 0;
    const link: PeerLink = new PeerLink(
      i as LinkId,
      'in',
      {
        remote: 'r',
        send: (message) => (bytes += message.length),
        backlog: () => bytes,
        end: () => undefined,
        pause: () => undefined,
        resume: () => undefined,
        destroy: () => link.closed(),
      },
      owner,
      1,
    );
    return link;
  });
  const getBacklog = (): number => links.reduce((sum, { backlog }) => sum + backlog, 0);
  const message = new Uint8Array(MB);
  const getLimit = (): number => computeBacklogLimit(getBacklog(), count);
  const send = (): void => {
    for (const link of links) link.send(message, getLimit);
  };
  return { getBacklog, closed, send };
}

test.each([
  [1, 97],
  [64, 580],
])('limits the total backlog of %s unread links to %s MB', (count, maxMb) => {
  const links = createUnreadLinks(count);
  for (let i = 0; i < 100; i++) {
    links.send();
    expect(links.getBacklog()).toBeLessThanOrEqual(maxMb * MB);
  }
  expect(new Set(links.closed)).toEqual(new Set(['the other side is not reading']));
});
