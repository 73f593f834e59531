import { describe, expect, test } from '@jest/globals';
import fc from '../../tools/properties.ts';
import type { LinkId, PeerId, PeerSessionId } from '../../../src/model/base/ids.ts';
import {
  checkHello,
  type Link,
  openLink,
  findDuplicateLinks,
  type LocalIdentity,
  findNewestLink,
} from '../../../src/protocol/link-state.ts';
import type { Hello } from '../../../src/protocol/messages.ts';

const LOW = 'A'.repeat(21) as PeerId;
const HIGH = 'B'.repeat(21) as PeerId;
const CURRENT_RUN = 's'.repeat(21) as PeerSessionId;
const PREVIOUS_RUN = 'r'.repeat(21) as PeerSessionId;

function hello(peer: PeerId, session = CURRENT_RUN): Hello {
  return {
    type: 'hello',
    protocol: [1, 1],
    cluster: 'c',
    peer,
    session,
    name: 'name',
    url: null,
    clock: 0,
    version: '1',
    buckets: [],
    links: 0,
    partialViewPeers: 0,
  };
}

let lastLink = 0;
function linkTo(peer: PeerId, direction: 'in' | 'out', openedAt: number, session = CURRENT_RUN): Link {
  const id = ++lastLink as LinkId;
  const link = openLink(id, direction, 'remote', undefined, openedAt);
  link.hello = hello(peer, session);
  return link;
}

/** Returns the links that a peer keeps if their handshakes complete in this order. */
function findKeptLinks(self: PeerId, links: readonly Link[]): Link[] {
  let open: Link[] = [];
  for (const link of links) {
    const losers = findDuplicateLinks(link, open, self);
    open = [...open, link].filter((l) => !losers.includes(l));
  }
  return open;
}

describe('two links to one peer', () => {
  test('both peers keep the same link, in any order of handshakes', async () => {
    const age = fc.constantFrom(0, 1, 40, 4_999, 5_001, 60_000);
    await fc.assert(
      fc.property(
        fc.boolean(),
        fc.boolean(),
        age,
        fc.boolean(),
        (lowDialsFirst, isSameDialer, gap, crossed) => {
          const firstDialer = lowDialsFirst ? LOW : HIGH;
          const firstListener = lowDialsFirst ? HIGH : LOW;
          const secondDialer = isSameDialer ? firstDialer : firstListener;
          // If the two links were opened at about the same time, the two peers may complete the handshakes
          // in opposite orders.
          const isOrderOpposite = crossed && gap < 5_000;
          const findKeptIndexes = (self: PeerId, remote: PeerId): number[] => {
            const getDirection = (dialer: PeerId) => (dialer === self ? 'out' : 'in');
            const links = [
              linkTo(remote, getDirection(firstDialer), 1000),
              linkTo(remote, getDirection(secondDialer), 1000 + gap),
            ];
            const order = isOrderOpposite && self === HIGH ? [...links].reverse() : links;
            return findKeptLinks(self, order).map((link) => links.indexOf(link));
          };
          const keptByDialer = findKeptIndexes(firstDialer, firstListener);
          const keptByListener = findKeptIndexes(firstListener, firstDialer);
          expect(keptByDialer).toHaveLength(1);
          // If one peer dialled twice, that peer closes one link and the other peer closes none.
          if (isSameDialer) expect(keptByListener).toHaveLength(2);
          else expect(keptByListener).toEqual(keptByDialer);
        },
      ),
    );
  });

  test('after simultaneous dials, the link from the lower peer id stays', () => {
    const mine = linkTo(HIGH, 'out', 0);
    const theirs = linkTo(HIGH, 'in', 10);
    expect(findKeptLinks(LOW, [mine, theirs])).toEqual([mine]);
    expect(findKeptLinks(LOW, [theirs, mine])).toEqual([mine]);
  });

  test('a much later dial replaces the first link, because the other peer must have lost that link', () => {
    const old = linkTo(HIGH, 'out', 0);
    const fresh = linkTo(HIGH, 'in', 60_000);
    expect(findKeptLinks(LOW, [old, fresh])).toEqual([fresh]);
  });

  test('a new session replaces the links of the previous session', () => {
    for (const [a, b] of [
      ['in', 'in'],
      ['out', 'in'],
      ['in', 'out'],
      ['out', 'out'],
    ] as const) {
      const old = linkTo(HIGH, a, 0, PREVIOUS_RUN);
      const fresh = linkTo(HIGH, b, 1);
      expect(findKeptLinks(LOW, [old, fresh])).toEqual([fresh]);
    }
  });

  test('the newest link carries gossip', () => {
    const links = [linkTo(HIGH, 'in', 5), linkTo(HIGH, 'in', 9), linkTo(HIGH, 'in', 7)];
    expect(findNewestLink(links)).toBe(links[1]);
    expect(findNewestLink([])).toBeUndefined();
  });
});

describe('checkHello', () => {
  const self: LocalIdentity = { peer: LOW, session: CURRENT_RUN, cluster: 'c', protocol: [2, 3] };
  const check = (change: Partial<Hello>): ReturnType<typeof checkHello> =>
    checkHello({ ...hello(HIGH), protocol: [3, 5], ...change }, self);

  test('accepts a peer of the same cluster with a common protocol version', () => {
    expect(check({})).toEqual({ accept: true });
    expect(check({ protocol: [1, 2] })).toEqual({ accept: true });
  });

  test('rejects incompatible protocol versions and other clusters', () => {
    expect(check({ protocol: [4, 9] })).toMatchObject({
      accept: false,
      self: false,
      code: 'PROTOCOL_MISMATCH',
    });
    expect(check({ protocol: [1, 1] })).toMatchObject({ code: 'PROTOCOL_MISMATCH' });
    expect(check({ cluster: 'd' })).toMatchObject({ code: 'CLUSTER_MISMATCH', self: false });
  });

  test('rejects this peer itself, and another process with the same peer id', () => {
    expect(check({ peer: LOW, session: CURRENT_RUN })).toMatchObject({ self: true, code: 'PEER_REFUSED' });
    expect(check({ peer: LOW, session: PREVIOUS_RUN })).toMatchObject({ self: false, code: 'PEER_REFUSED' });
  });
});
