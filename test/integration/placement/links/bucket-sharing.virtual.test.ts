import { expect, test } from '@jest/globals';
import type { BucketName, WriterId } from '../../../../src/model/base/ids.ts';
import { Random } from '../../../../src/model/base/random.ts';
import { VersionVector } from '../../../../src/model/vector/version-vector.ts';
import { decodeMessage } from '../../../../src/protocol/codec.ts';
import { MAX_BUCKETS } from '../../../../src/protocol/limits.ts';
import { setCopyState } from '../../../../src/replica/core/bucket-lifecycle.ts';
import type { BucketState } from '../../../../src/replica/core/bucket-state.ts';
import { takeGoodbyeCodes, TestReplica } from '../../../unit/replica/builders.ts';
import { createPair, type PairedPeer, ORDERS, settle } from './pair.ts';
import { useVirtualTime } from '../../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

const listTypes = ({ outbox }: PairedPeer): string[] => outbox.map((bytes) => decodeMessage(bytes).type);

function createHolders(): [PairedPeer, PairedPeer] {
  const [a, b] = createPair(1, (end) => end.open());
  settle(a, b);
  return [a, b];
}

test('a neighbour that does not hold a bucket causes no warning, and gets no write until it opens it', () => {
  const [a, b] = createPair();
  settle(a, b);
  a.open();
  a.write('k');
  expect(listTypes(a)).toEqual(['bucketHeld']);
  settle(a, b);
  expect(a.link.shared.has(ORDERS)).toBe(false);
  expect(a.link.refused.size).toBe(0);
  expect(b.link.refused.size).toBe(0);
  b.open('joining');
  settle(a, b);
  expect(a.link.shared.get(ORDERS)).toBe('joining');
  expect(b.link.shared.get(ORDERS)).toBe('serving');
  expect(b.orders?.permanentKeys).toBe(1);
  expect(a.problems).toEqual([]);
  expect(b.problems).toEqual([]);
});

test('different policies are refused until one end closes the bucket', () => {
  const [a, b] = createPair();
  a.open();
  b.open('serving', 'fww');
  settle(a, b);
  expect(a.link.refused.get(ORDERS)).toBe('its policy is fww on the remote peer and lww on this peer');
  expect(a.link.shared.has(ORDERS)).toBe(false);
  expect(a.problems.length).toBe(1);
  b.close();
  b.open();
  settle(a, b);
  expect(a.link.refused.size).toBe(0);
  expect(a.link.shared.has(ORDERS)).toBe(true);
});

test('the vector of a joining copy does not count as the vector of the complete copy', () => {
  const [a, b] = createPair(1, (end) => end.open('joining'));
  settle(a, b);
  expect(b.link.shared.get(ORDERS)).toBe('joining');
  expect(b.link.completeVectors.has(ORDERS)).toBe(true);
  a.inTurn((turn) => setCopyState(turn, a.orders as BucketState, 'serving'));
  const messagesThroughAnnouncement = listTypes(a).indexOf('bucketHeld') + 1;
  b.receiveFrom(a, messagesThroughAnnouncement);
  expect(b.link.shared.get(ORDERS)).toBe('serving');
  expect(b.link.completeVectors.has(ORDERS)).toBe(false);
  b.receiveFrom(a);
  expect(b.link.completeVectors.has(ORDERS)).toBe(true);
});

test('a copy that starts to serve during the handshake sends its vector', () => {
  const [a, b] = createPair(1, (end) => end.open('joining'));
  a.inTurn((turn) => setCopyState(turn, a.orders as BucketState, 'serving'));
  settle(a, b, { stepMs: 0 });
  expect(b.link.shared.get(ORDERS)).toBe('serving');
  expect(b.link.completeVectors.has(ORDERS)).toBe(true);
});

test('closing a bucket fails its waiters, and frees its idempotency records', () => {
  const [a, b] = createHolders();
  a.write('k', 'caller once');
  const dots = (a.orders as BucketState).vector.clone();
  a.handle({ kind: 'confirm', request: 1, bucket: ORDERS, dots, wanted: 2, withinMs: 5000 });
  expect(a.replica.core.idempotency.bytes).toBeGreaterThan(0);
  a.close();
  a.open();
  settle(a, b);
  expect(a.replies).toMatchObject([{ request: 1, outcome: { code: 'OUTCOME_UNKNOWN' } }]);
  expect(a.replica.core.idempotency.bytes).toBe(0);
  expect(b.orders?.permanentKeys).toBe(0);
});

test('a copy that is wiped during a flush is neither acknowledged nor announced', () => {
  const [a, b] = createHolders();
  a.write('k');
  const dots = (a.orders as BucketState).vector.clone();
  a.handle({ kind: 'confirm', request: 1, bucket: ORDERS, dots, wanted: 2, withinMs: 60_000 });
  a.advance(1);
  b.receiveFrom(a);
  b.advance(5000);
  expect(b.flushes).toHaveLength(2);
  b.close();
  b.flush();
  expect(listTypes(b)).not.toContain('ackResponse');
  const announcedVectors = new Map(b.replica.members.own?.vectors);
  expect(announcedVectors.has(ORDERS)).toBe(false);
});

test('a leaving copy acknowledges nothing', () => {
  const [a, b] = createHolders();
  a.write('k');
  const dots = (a.orders as BucketState).vector.clone();
  a.handle({ kind: 'confirm', request: 1, bucket: ORDERS, dots, wanted: 2, withinMs: 60_000 });
  b.inTurn((turn) => setCopyState(turn, b.orders as BucketState, 'leaving'));
  a.advance(1);
  b.receiveFrom(a);
  b.flush();
  expect(b.orders?.permanentKeys).toBe(1);
  expect(listTypes(b)).not.toContain('ackResponse');
});

test('a neighbour that announces too many buckets is disconnected', () => {
  const subject = new TestReplica();
  const link = subject.connect('A');
  const held = { type: 'bucketHeld', policy: 'lww', copy: 'serving' } as const;
  for (let i = 1; i < MAX_BUCKETS; i++) subject.receive(link, { ...held, bucket: `b${i}` as BucketName });
  expect(takeGoodbyeCodes(subject)).toEqual([]);
  subject.receive(link, { ...held, bucket: ORDERS });
  expect(takeGoodbyeCodes(subject)).toEqual(['PROTOCOL_MISMATCH']);
});

/** Enough superseded writes to make a vector large, so that links send it as a patch. */
const PAST = new VersionVector(
  Array.from({ length: 300 }, (_, i) => {
    const writerId = String(i).padStart(21, 'p') as WriterId;
    return [writerId, [1, 1]];
  }),
);

test('messages that cross a close and a reopening close no link, and corrupt no vector', () => {
  for (let seed = 1; seed <= 150; seed++) {
    const random = new Random([seed, 2, 3, 4]);
    const past = seed % 3 === 0 ? PAST : new VersionVector();
    const open = (end: PairedPeer): void => {
      end.open();
      end.inTurn((turn) => turn.coverAll(end.orders as BucketState, past));
    };
    const [a, b] = createPair(seed, open);
    for (let step = 0; step < 200; step++) {
      const end = random.float() < 0.5 ? a : b;
      const other = end === a ? b : a;
      const dice = random.float();
      if (dice < 0.35) {
        const messageCount = 1 + Math.floor(4 * random.float());
        end.receiveFrom(other, messageCount);
      } else if (dice < 0.65) {
        for (const peer of [a, b]) peer.advance(40);
      } else if (dice < 0.7) {
        end.flush();
      } else if (!end.orders) {
        open(end);
      } else if (dice < 0.75) {
        end.close();
      } else if (dice < 0.8) {
        end.handle({ kind: 'verify', request: step, bucket: ORDERS });
      } else if (dice < 0.85) {
        end.handle({ kind: 'fetchVectors', scope: 'neighbours', request: step });
      } else {
        end.write(`k${step}`);
      }
    }
    for (const end of [a, b]) {
      if (!end.orders) open(end);
    }
    settle(a, b, { rounds: 150, stepMs: 100 });
    const ours = a.orders as BucketState;
    const theirs = b.orders as BucketState;
    expect({ seed, problems: [...a.problems, ...b.problems] }).toEqual({ seed, problems: [] });
    expect({ seed, vector: ours.vector.toText() }).toEqual({ seed, vector: theirs.vector.toText() });
    // Every write has its own key, so each version in the vector must be stored.
    const written = ours.vector.minus(past).count();
    expect({ seed, keys: ours.permanentKeys }).toEqual({ seed, keys: written });
    expect({ seed, keys: theirs.permanentKeys }).toEqual({ seed, keys: written });
  }
}, 60_000);
