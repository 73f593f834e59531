import { describe, expect, test } from '@jest/globals';
import fc from '../../../tools/properties.js';
import type { BucketName, LinkId } from '../../../../src/model/base/ids.js';
import { VersionVector } from '../../../../src/model/vector/version-vector.js';
import { decodeMessage, encodeMessage } from '../../../../src/protocol/codec.js';
import { type Link, openLink } from '../../../../src/protocol/link-state.js';
import type { PeerMessage, Vectors } from '../../../../src/protocol/messages.js';
import { openBucket } from '../../../../src/replica/core/bucket-state.js';
import { VectorExchange } from '../../../../src/replica/anti-entropy/incremental-vector-exchange.js';
import { BUCKET, op, writerId, push, formatVector, TestReplica, vector } from '../builders.js';

const newLink = (): Link => openLink(1 as LinkId, 'in', 'remote', undefined, 0);
const LINK = newLink();
const onWire = (message: PeerMessage): Vectors => decodeMessage(encodeMessage(message)) as Vectors;
const formatRows = ({ buckets }: Vectors): string =>
  buckets.map(([, rows]) => formatVector(rows)).join(' | ');
const buildChanges = (rows: string): Vectors => ({
  type: 'vectors',
  reply: false,
  buckets: [[BUCKET, vector(rows)]],
  changes: true,
});

/** Creates the sending and the receiving side of a link. */
function createExchange(covered: string): {
  own: VersionVector;
  send: () => Vectors;
  receive: (m: Vectors) => string;
} {
  const sender = new VectorExchange();
  const receiver = new VectorExchange();
  const bucket = openBucket(BUCKET, 'lww', undefined);
  bucket.vector.merge(vector(covered));
  return {
    own: bucket.vector,
    send: () => sender.buildMessage(LINK, [bucket], false),
    receive: (message) =>
      receiver
        .receive(LINK, onWire(message), () => true)
        .map((name) => formatVector(receiver.getReceived(LINK, name)))
        .join(''),
  };
}

describe('VectorExchange', () => {
  test('sends the full vector first, then only the rows that grew or shrank', () => {
    const { own, send, receive } = createExchange('a:1-3 b:1-5 c:1-1');
    const full = send();
    expect(full.changes).toBeUndefined();
    expect(formatRows(full)).toEqual(formatVector(own));
    expect(receive(full)).toEqual(formatVector(own));
    own.add(writerId('b'), 7, 9);
    own.add(writerId('d'), 1, 1);
    own.removeAll(writerId('a'), [2, 2]);
    const changes = send();
    expect(changes.changes).toBe(true);
    expect(formatRows(changes)).toBe('a:1-1,3-3 b:1-5,7-9 d:1-1');
    expect(receive(changes)).toBe(formatVector(own));
    expect(formatRows(send())).toBe('');
  });

  test('sends the full vector again after a row is removed', () => {
    const { own, send, receive } = createExchange('a:1-3 b:1-5');
    receive(send());
    own.removeAll(writerId('a'), [1, 3]);
    const message = send();
    expect(message.changes).toBeUndefined();
    expect(receive(message)).toBe('b:1-5');
  });

  test('always reconstructs the vector of the sender, after any changes', () => {
    const act = fc.tuple(fc.constantFrom('a', 'b', 'c'), fc.integer({ min: 1, max: 9 }), fc.boolean());
    fc.assert(
      fc.property(fc.array(fc.array(act, { maxLength: 4 }), { maxLength: 6 }), (rounds) => {
        const { own, send, receive } = createExchange('');
        for (const acts of rounds) {
          for (const [letter, seq, isGain] of acts) {
            if (isGain) own.add(writerId(letter), seq, seq);
            else own.removeAll(writerId(letter), [seq, seq]);
          }
          expect(receive(send())).toBe(formatVector(own));
        }
      }),
    );
  });

  test('sends and requires a full vector on a new link', () => {
    const side = new VectorExchange();
    const bucket = openBucket(BUCKET, 'lww', undefined);
    side.buildMessage(LINK, [bucket], false);
    side.receive(LINK, { type: 'vectors', reply: false, buckets: [[BUCKET, vector('a:1-1')]] }, () => true);
    const next = newLink();
    expect(side.buildMessage(next, [bucket], false).changes).toBeUndefined();
    expect(() => side.receive(next, buildChanges('a:1-2'), () => true)).toThrow('without a base vector');
  });

  test('returns a copy, so that the caller cannot modify the received vector', () => {
    const receiver = new VectorExchange();
    const receiveVector = (message: Vectors): VersionVector => {
      receiver.receive(LINK, message, () => true);
      return receiver.getReceived(LINK, BUCKET);
    };
    receiveVector({ ...buildChanges('a:1-3'), changes: undefined } as never).add(writerId('z'), 1, 9);
    expect(formatVector(receiveVector(buildChanges('b:1-2')))).toBe('a:1-3 b:1-2');
  });
});

describe('vector exchange in a replica', () => {
  test('replaces its estimate of the remote vector with the next received vector', () => {
    const subject = new TestReplica();
    const link = subject.connect('A');
    const known = (): string =>
      formatVector(subject.replica.core.links.get(link)?.vectors.get(BUCKET) ?? vector(''));
    subject.receive(link, { type: 'vectors', reply: false, buckets: [[BUCKET, vector('a:1-1')]] });
    // The replica sends this write in a `push` message, but that message may be lost.
    subject.write(['k', 'v']);
    expect(known()).toBe('a:1-1 m:1-1');
    subject.receive(link, buildChanges('b:1-1'));
    expect(known()).toBe('a:1-1 b:1-1');
  });

  test('starts with a full vector on each link', () => {
    const subject = new TestReplica();
    subject.write(['k', 'v']);
    const link = subject.connect('A');
    subject.receive(link, push(op('a', 1, 1, 'k')));
    subject.receive(link, { type: 'vectors', reply: true, buckets: [[BUCKET, vector('a:1-1')]] });
    subject.handle({ kind: 'linkClosed', link, reason: 'gone' });
    const next = subject.connect('A');
    subject.receive(next, { type: 'vectors', reply: true, buckets: [[BUCKET, vector('a:1-1')]] });
    expect(subject.sent('vectors', link).map(formatRows)).toEqual(['m:1-1', 'a:1-1']);
    expect(subject.sent('vectors', next).map(formatRows)).toEqual(['a:1-1 m:1-1', '']);
  });

  test('closes a link that sends changes before a full vector', () => {
    const subject = new TestReplica();
    const link = subject.connect('A');
    subject.receive(link, buildChanges('a:1-1'));
    expect(subject.closes).toEqual([link]);
    expect(subject.sent('goodbye', link)[0]?.reason).toContain('vector changes without a base vector');
  });

  test('limits how large the received vector can grow through successive changes', () => {
    const receiver = new VectorExchange();
    receiver.receive(LINK, { type: 'vectors', reply: false, buckets: [[BUCKET, vector('')]] }, () => true);
    receiver.receive(LINK, buildManyRows(0), () => true);
    expect(() => receiver.receive(LINK, buildManyRows(40_000), () => true)).toThrow(
      'version vector has too many intervals',
    );
  });

  test('ignores vectors and changes of buckets that are not replicated on the link', () => {
    const receiver = new VectorExchange();
    const isReplicated = (name: BucketName): boolean => name === BUCKET;
    const unknown = (i: number): BucketName => `unknown-${i}` as BucketName;
    const row = vector('a:1-1');
    for (let n = 0; n < 10; n++) {
      const names = [...Array.from({ length: 100 }, (_, i) => unknown(100 * n + i)), BUCKET];
      const buckets = names.map((name) => [name, row.clone()] as const);
      expect(receiver.receive(LINK, { type: 'vectors', reply: false, buckets }, isReplicated)).toEqual([
        BUCKET,
      ]);
      for (const name of names) expect(receiver.getReceived(LINK, name).size).toBe(name === BUCKET ? 1 : 0);
    }
    const changes: Vectors = { ...buildChanges(''), buckets: [[unknown(0), row]] };
    expect(receiver.receive(LINK, changes, isReplicated)).toEqual([]);
  });

  test('rate-limits the comparison of very large vectors, and resumes later', () => {
    const subject = new TestReplica({ pingTimeoutMs: 1e9, antiEntropyMs: [1e8, 1e8] });
    const link = subject.connect('A');
    subject.receive(link, { type: 'vectors', reply: false, buckets: [[BUCKET, vector('a:1-1')]] });
    subject.receive(link, buildManyRows(0));
    const known = (): string =>
      formatVector(
        new VersionVector([
          [
            writerId('a'),
            subject.replica.core.links.get(link)?.vectors.get(BUCKET)?.get(writerId('a')) ?? [],
          ],
        ]),
      );
    let seq = 1;
    const change = (): boolean => {
      subject.receive(link, buildChanges(`a:1-${++seq}`));
      return known() === `a:1-${seq}`;
    };
    expect(change()).toBe(true);
    const compared = Array.from({ length: 60 }, change);
    expect(compared.filter((isSeen) => isSeen).length).toBeLessThan(55);
    subject.advance(1000);
    // The vector changes that arrived while the neighbour was rate-limited are not lost.
    expect(change()).toBe(true);
    expect(subject.closes).toEqual([]);
  });

  test('responds to every digest, with empty vectors when rate-limited', () => {
    const subject = new TestReplica({ pingTimeoutMs: 1e9, antiEntropyMs: [1e8, 1e8] });
    const link = subject.connect('A');
    for (const [, rows] of buildManyRows(0).buckets) subject.bucket.vector.merge(rows);
    subject.clear();
    const sendDigest = (round: number): void => {
      const buckets = [{ bucket: BUCKET, vectorHash: new Uint8Array(16), stateHash: new Uint8Array(16) }];
      subject.receive(link, { type: 'digest', round, buckets, membersHash: subject.replica.members.hash() });
    };
    for (let round = 1; round <= 60; round++) sendDigest(round);
    const answers = subject.sent('vectors', link);
    expect(answers.map(({ reply }) => reply)).toEqual(Array.from({ length: 60 }, () => true));
    expect(answers.filter(({ buckets }) => buckets.length > 0).length).toBeLessThan(55);
    subject.advance(1000);
    sendDigest(61);
    expect(subject.sent('vectors', link).map(({ buckets }) => buckets.length)).toEqual([1]);
  });
});

/** Builds a `vectors` message that adds 40,000 unknown writer ids, numbered from `first`. */
function buildManyRows(first: number): Vectors {
  const rows = vector('');
  for (let i = first; i < first + 40_000; i++) rows.add(`${i}`.padStart(21, 'x') as never, 1, 1);
  return { ...buildChanges(''), buckets: [[BUCKET, rows]] };
}
