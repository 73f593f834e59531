import { describe, expect, test } from '@jest/globals';
import { countEntry } from '../../../../src/replica/state/write-totals.ts';
import type { RumeurError } from '../../../../src/model/base/errors.ts';
import type { LinkId } from '../../../../src/model/base/ids.ts';
import { isPermanent } from '../../../../src/model/cell.ts';
import { STALL_MS } from '../../../../src/replica/repair/limits.ts';
import type { ReplicaInput, ReplicaReply, Effects } from '../../../../src/replica/core/inputs-and-effects.ts';
import type { VerifyResult } from '../../../../src/replica/core/repair-result.ts';
import type { ReplicaSettings } from '../../../../src/replica/replica.ts';
import { BUCKET, buildDigest, buildHello, writerId, peerId, TestReplica, vector } from '../builders.ts';
import { EMPTY_BATCH, TestStore } from '../store.ts';

const LINK = 1 as LinkId;
/** The id of the verify requests. */
const VERIFY_REQUEST = 1000;

/** A replica that records the raw bytes that it sends. */
class RecordingReplica extends TestReplica {
  readonly sentBytes: Uint8Array[] = [];

  constructor(letter: string, settings: Partial<ReplicaSettings> = {}) {
    const ids = { peerId: peerId(letter), writerId: writerId(letter.toLowerCase()) };
    super({ url: `http://${letter.toLowerCase()}:1`, name: letter, ...settings }, new TestStore(ids));
  }

  override handle(input: ReplicaInput): Effects {
    const step = super.handle(input);
    this.sentBytes.push(...step.sends.map(({ bytes }) => bytes));
    return step;
  }

  /** Simulates corruption by removing the entries of a key without leaving a tombstone. */
  lose(key: string): void {
    const before = this.storage.get(BUCKET, key);
    for (const entry of before) {
      if (isPermanent(entry)) countEntry(this.bucket, -1, entry);
    }
    this.storage.commit({ ...EMPTY_BATCH, puts: [{ bucket: BUCKET, key, before, after: [] }] });
  }

  /** Delivers the bytes that this replica has sent since the last delivery. */
  deliverTo(receiver: TestReplica): void {
    const messages = this.sentBytes.splice(0).map((bytes) => ({ link: LINK, bytes }));
    if (messages.length > 0) receiver.handle({ kind: 'received', messages });
  }

  verify(scope: { target?: string; bucket?: typeof BUCKET } = {}): void {
    this.handle({ kind: 'verify', request: VERIFY_REQUEST, ...scope });
  }

  /** The last reply to `verify`. */
  get lastReply(): ReplicaReply['outcome'] | undefined {
    return this.replies.findLast(({ request }) => request === VERIFY_REQUEST)?.outcome;
  }

  get comparisons(): readonly VerifyResult[] {
    const { lastReply: answer } = this;
    if (answer === undefined || !('kind' in answer) || answer.kind !== 'verified') {
      throw new Error('the replica has not replied to the verify request');
    }
    return answer.comparisons;
  }

  get error(): RumeurError | undefined {
    return this.lastReply as RumeurError | undefined;
  }
}

/** Delivers messages between both replicas until they are idle. */
function runUntilIdle(a: RecordingReplica, b: RecordingReplica): void {
  for (const side of [a, b]) side.advance(0);
  while (a.sentBytes.length + b.sentBytes.length > 0) {
    a.deliverTo(b);
    for (const side of [a, b]) side.advance(0);
    b.deliverTo(a);
    for (const side of [a, b]) side.advance(0);
  }
}

/** Creates two connected replicas with the same data. */
function createPair(settings: Partial<ReplicaSettings> = {}): { a: RecordingReplica; b: RecordingReplica } {
  const a = new RecordingReplica('A', settings);
  const b = new RecordingReplica('B', settings);
  a.open();
  b.open();
  runUntilIdle(a, b);
  a.write(['City', 'Lyon'], ['Country', 'France']);
  b.write(['River', 'Rhône']);
  runUntilIdle(a, b);
  expect(a.bucket.stateHash.toText()).toBe(b.bucket.stateHash.toText());
  return { a, b };
}

describe('verify', () => {
  test('reports no differences between equal peers', () => {
    const { a, b } = createPair();
    a.verify();
    runUntilIdle(a, b);
    expect(a.comparisons).toMatchObject([{ peer: peerId('B'), bucket: BUCKET, outcome: 'done' }]);
    const [comparison] = a.comparisons;
    expect(comparison?.report).toMatchObject({
      differences: 0,
      inconclusive: 0,
      blocks: 0,
      roundTrips: 1,
      lag: { behind: 0, ahead: 0 },
    });
  });

  test('lists an entry that only one side has, from either side, and changes nothing', () => {
    const { a, b } = createPair();
    b.lose('City');
    const before = { a: a.data, b: b.data };
    a.verify();
    runUntilIdle(a, b);
    b.verify();
    runUntilIdle(a, b);
    const getExamples = ({ comparisons }: RecordingReplica): unknown => comparisons[0]?.report?.examples;
    expect(getExamples(a)).toEqual([{ writerId: writerId('a'), seq: 1, key: 'City', kind: 'absent' }]);
    expect(getExamples(b)).toEqual([{ writerId: writerId('a'), seq: 1, key: 'City', kind: 'missing' }]);
    expect(a.data).toEqual(before.a);
    expect(b.data).toEqual(before.b);
    expect(a.comparisons[0]?.report?.roundTrips).toBeLessThanOrEqual(4);
  });

  test('counts what each side lacks', () => {
    const { a, b } = createPair();
    a.write(['City', 'Paris']);
    a.sentBytes.length = 0;
    // Peer a assumes that its neighbour has every write that was sent to it. Clear that assumption to force a
    // new comparison.
    a.replica.core.links.get(LINK)?.vectors.clear();
    a.verify();
    runUntilIdle(a, b);
    expect(a.comparisons[0]?.report).toMatchObject({ differences: 0, lag: { behind: 0, ahead: 1 } });
    b.verify();
    runUntilIdle(a, b);
    expect(b.comparisons[0]?.report).toMatchObject({ differences: 0, lag: { behind: 1, ahead: 0 } });
  });

  test('selects a peer by id or URL, and one bucket or all', () => {
    const other = 'other' as typeof BUCKET;
    const { a, b } = createPair({ buckets: { [BUCKET]: { policy: 'lww' }, [other]: { policy: 'set' } } });
    const runVerify = (scope: Parameters<RecordingReplica['verify']>[0]): string[] => {
      a.verify(scope);
      runUntilIdle(a, b);
      return a.comparisons.map(({ bucket, outcome }) => `${bucket} ${outcome}`);
    };
    expect(runVerify({})).toEqual(['default done', 'other done']);
    expect(runVerify({ target: peerId('B') })).toEqual(['default done', 'other done']);
    expect(runVerify({ target: 'http://b:1', bucket: other })).toEqual(['other done']);
  });

  test('rejects an unknown peer, an unreachable peer and an unknown bucket', () => {
    const { a } = createPair({ peers: ['http://down:1'] });
    const code = (scope: Parameters<RecordingReplica['verify']>[0]): string | undefined => {
      a.verify(scope);
      return a.error?.code;
    };
    expect(code({ target: 'http://unknown:1' })).toBe('NOT_FOUND');
    expect(code({ target: peerId('Z') })).toBe('NOT_FOUND');
    expect(code({ target: 'http://down:1' })).toBe('PEER_UNREACHABLE');
    expect(code({ bucket: 'nowhere' as typeof BUCKET })).toBe('BUCKET_UNKNOWN');
  });

  test('reports nothing without links', () => {
    const a = new RecordingReplica('A');
    a.verify();
    expect(a.comparisons).toEqual([]);
  });

  test('reports "refused" for different policies, and skips a bucket that the neighbour does not hold', () => {
    const mine = 'mine' as typeof BUCKET;
    const theirs = 'theirs' as typeof BUCKET;

    const a = new RecordingReplica('A', {
      buckets: { [mine]: { policy: 'lww' }, [theirs]: { policy: 'fww' } },
    });
    const hashes = { vectorHash: new Uint8Array(16), stateHash: new Uint8Array(16) };
    const link = a.open();
    a.receive(link, buildHello('B', { buckets: [{ bucket: theirs, policy: 'lww', ...hashes }] }));
    a.verify();
    const found = a.comparisons.map(({ bucket, outcome, report }) => ({ bucket, outcome, report }));
    expect(found).toEqual([{ bucket: theirs, outcome: 'refused', report: undefined }]);
  });

  test('waits for a repair of the bucket to end', () => {
    const { a, b } = createPair();
    b.lose('City');
    // Peer b sends a digest that reveals the divergence, so peer a starts a repair. The repair requests are
    // not delivered yet.
    b.handle({ kind: 'fetchVectors', scope: 'neighbours', request: 1 });
    b.deliverTo(a);
    a.advance(0);
    a.verify();
    a.advance(0);
    expect(a.lastReply).toBeUndefined();
    runUntilIdle(a, b);
    a.advance(100);
    runUntilIdle(a, b);
    expect(a.comparisons).toMatchObject([{ outcome: 'done', report: { differences: 0 } }]);
    expect(a.replica.core.counters.reconciliations).toBe(2);
  });

  test('yields to a repair, and restarts afterwards', () => {
    const { a, b } = createPair();
    b.lose('City');
    a.verify();
    a.advance(0);
    const delayed = a.sentBytes.splice(0);
    // Peer b sends a digest that reveals the divergence, so peer a starts a repair.
    b.handle({ kind: 'fetchVectors', scope: 'neighbours', request: 1 });
    b.deliverTo(a);
    a.sentBytes.push(...delayed);
    runUntilIdle(a, b);
    expect(a.data['City']).toBeUndefined();
    a.advance(100);
    runUntilIdle(a, b);
    expect(a.comparisons).toMatchObject([{ outcome: 'done', report: { differences: 0 } }]);
    expect(a.replica.core.counters.reconciliations).toBe(3);
    expect(a.closes).toEqual([]);
  });

  test('reports an interruption when repairs keep preempting it', () => {
    const a = new RecordingReplica('A', { pingTimeoutMs: 10 * STALL_MS });
    const link = a.connect('B', { hello: { buckets: [buildDigest('')] } });
    a.verify();
    const interrupt = (seq: number): void => {
      a.receive(link, { type: 'vectors', reply: false, buckets: [[BUCKET, vector(`b:1-${seq}`)]] });
      a.advance(100);
      const deltaRequest = a.sent('deltaRequest').at(-1);
      a.receive(link, { type: 'repairRequired', request: deltaRequest?.request ?? 0 });
    };
    for (let seq = 1; seq <= 3; seq++) {
      interrupt(seq);
      // The neighbour never responds, so the repair stalls and the verification restarts.
      a.advance(STALL_MS);
      expect(a.lastReply).toBeUndefined();
    }
    a.advance(60_000 - a.now);
    interrupt(4);
    a.advance(0);
    expect(a.comparisons).toMatchObject([{ outcome: 'interrupted', report: { mode: 'verify' } }]);
  });

  test('does not block a delta', () => {
    const { a, b } = createPair();
    a.verify();
    a.advance(0);
    const delayed = a.sentBytes.splice(0);
    b.write(['City', 'Nice']);
    b.sentBytes.length = 0;
    b.handle({ kind: 'fetchVectors', scope: 'neighbours', request: 1 });
    runUntilIdle(a, b);
    a.advance(1000);
    runUntilIdle(a, b);
    expect(a.data['City']).toBe('Nice');
    expect(a.lastReply).toBeUndefined();
    a.sentBytes.push(...delayed);
    runUntilIdle(a, b);
    expect(a.comparisons).toMatchObject([{ outcome: 'done', report: { differences: 0 } }]);
  });

  test('ends when the link closes or the neighbour does not respond', () => {
    const first = createPair();
    first.a.verify();
    first.a.advance(0);
    first.a.handle({ kind: 'linkClosed', link: LINK, reason: 'gone' });
    first.a.advance(0);
    expect(first.a.comparisons).toMatchObject([{ outcome: 'linkDown' }]);
    const second = createPair({ pingTimeoutMs: 10 * STALL_MS });
    second.a.verify();
    second.a.advance(STALL_MS);
    expect(second.a.comparisons).toMatchObject([{ outcome: 'stalled', report: { lag: undefined } }]);
  });

  test('handles requests in order, and rejects requests above the limit', () => {
    const { a, b } = createPair();
    for (let request = 1; request <= 17; request++) a.handle({ kind: 'verify', request });
    expect(a.replies.splice(0).at(-1)).toMatchObject({ request: 17, outcome: { code: 'OVERLOADED' } });
    runUntilIdle(a, b);
    expect(a.replies.map(({ request }) => request)).toEqual(Array.from({ length: 16 }, (_, i) => i + 1));
  });
});
