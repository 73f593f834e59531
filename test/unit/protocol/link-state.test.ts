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
  test('exactly one link stays, in any order of handshakes', async () => {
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
          const keptByLow = findKeptIndexes(LOW, HIGH);
          const keptByHigh = findKeptIndexes(HIGH, LOW);
          expect(keptByLow.filter((index) => keptByHigh.includes(index))).toHaveLength(1);
        },
      ),
    );
  });

  test('after simultaneous dials, the peer with the lower id keeps its first link', () => {
    const mine = linkTo(HIGH, 'out', 0);
    const theirs = linkTo(HIGH, 'in', 10);
    expect(findKeptLinks(LOW, [mine, theirs])).toEqual([mine]);
    expect(findKeptLinks(LOW, [theirs, mine])).toEqual([theirs]);
  });

  test('after simultaneous dials, a call in transit cannot make each peer close a different link', () => {
    const listClosedDialers = (self: PeerId, remote: PeerId, first: PeerId, hasCall: boolean): PeerId[] => {
      const dialers = first === LOW ? [LOW, HIGH] : [HIGH, LOW];
      const links = dialers.map((dialer, index) => linkTo(remote, dialer === self ? 'out' : 'in', index));
      if (hasCall) (links[0] as Link).calledAt = 0;
      const kept = findKeptLinks(self, links);
      return dialers.filter((_, index) => !kept.includes(links[index] as Link));
    };
    const view = fc.tuple(fc.constantFrom(LOW, HIGH), fc.boolean());
    return fc.assert(
      fc.property(view, view, (atLow, atHigh) => {
        const closed = [
          ...listClosedDialers(LOW, HIGH, ...atLow),
          ...listClosedDialers(HIGH, LOW, ...atHigh),
        ];
        expect(new Set(closed).size).toBe(1);
      }),
    );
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
