import { describe, expect, test } from '@jest/globals';
import fc from '../../../tools/properties.ts';
import type { BucketName, LinkId, WriterId } from '../../../../src/model/base/ids.ts';
import type { VersionVector } from '../../../../src/model/vector/version-vector.ts';
import { decodeMessage, encodeMessage } from '../../../../src/protocol/codec.ts';
import type { PeerMessage, Vectors } from '../../../../src/protocol/messages.ts';
import { compress, expand, LinkPatches } from '../../../../src/protocol/vector-patches.ts';
import { BUCKET, op, writerId, push, formatVector, TestReplica, vector } from '../builders.ts';

const onWire = (message: PeerMessage): Vectors => decodeMessage(encodeMessage(message)) as Vectors;
const formatRows = ({ buckets }: Vectors): string =>
  buckets.map(([, rows]) => formatVector(rows)).join(' | ');
const buildVectors = (rows: VersionVector): Vectors => ({
  type: 'vectors',
  reply: false,
  buckets: [[BUCKET, rows]],
});

/** Sends changed rows to the replica, as a patch of the last vector on the link. */
function sendPatch(subject: TestReplica, link: LinkId, rows: VersionVector): void {
  const state = subject.replica.core.links.get(link);
  const base = state?.patches.received.get(BUCKET) ?? vector('');
  subject.receive(link, { ...buildVectors(rows), patches: [{ index: 0, base: base.hash(), removed: [] }] });
}

/** Creates the sending and the receiving side of a link. */
function createExchange(covered: string): {
  own: VersionVector;
  send: () => Vectors;
  receive: (m: Vectors) => string;
} {
  const { sent, received } = new LinkPatches();
  const own = vector(covered);
  return {
    own,
    send: () => onWire(compress(buildVectors(own), sent, () => true)),
    receive: (message) => formatRows(expand(message, received, () => true) as Vectors),
  };
}

describe('vector patches', () => {
  test('spare a new peer from sending back a large vector, even if the original has changed since', () => {
    const seed = new LinkPatches();
    const joiner = new LinkPatches();
    const has = (): boolean => true;
    const first = vector('a:1-3,7-9');
    for (let n = 1; n <= 300; n++) first.add(String(n).padStart(21, 'w') as WriterId, 1, n);
    joiner.expand(onWire(seed.compress(buildVectors(first), has)), has);
    seed.compress(buildVectors(vector('b:1-1')), has);
    const echo = onWire(joiner.compress(buildVectors(first), has));
    expect(formatRows(echo)).toBe('');
    expect(formatRows(seed.expand(echo, has) as Vectors)).toBe(formatVector(first));
  });

  test('send the full vector first, then only the rows that grew or shrank', () => {
    const { own, send, receive } = createExchange('a:1-3 b:1-5 c:1-1');
    const full = send();
    expect(full.patches).toBeUndefined();
    expect(formatRows(full)).toEqual(formatVector(own));
    expect(receive(full)).toEqual(formatVector(own));
    own.add(writerId('b'), 7, 9);
    own.add(writerId('d'), 1, 1);
    own.removeAll(writerId('a'), [2, 2]);
    const changes = send();
    expect(changes.patches).toHaveLength(1);
    expect(formatRows(changes)).toBe('a:1-1,3-3 b:1-5,7-9 d:1-1');
    expect(receive(changes)).toBe(formatVector(own));
    expect(formatRows(send())).toBe('');
  });

  test('send the full vector if a patch would not be shorter', () => {
    const { own, send, receive } = createExchange('a:1-3 b:1-5');
    receive(send());
    own.removeAll(writerId('a'), [1, 3]);
    const message = send();
    expect(message.patches).toBeUndefined();
    expect(receive(message)).toBe('b:1-5');
  });

  test('always reconstruct the vector of the sender, after any changes', async () => {
    const act = fc.tuple(fc.constantFrom('a', 'b', 'c'), fc.integer({ min: 1, max: 9 }), fc.boolean());
    await fc.assert(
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
});

describe('vector exchange in a replica', () => {
  test('replaces its estimate of the remote vector with the next received vector', () => {
    const subject = new TestReplica();
    const link = subject.connect('A');
    const formatRemoteVector = (): string => formatVector(subject.getRemoteVector(link));
    subject.receive(link, { type: 'vectors', reply: false, buckets: [[BUCKET, vector('a:1-1')]] });
    // The replica sends this write in a `push` message, but that message may be lost.
    subject.write(['k', 'v']);
    expect(formatRemoteVector()).toBe('a:1-1 m:1-1');
    sendPatch(subject, link, vector('b:1-1'));
    expect(formatRemoteVector()).toBe('a:1-1 b:1-1');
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
    sendPatch(subject, link, vector('a:1-1'));
    expect(subject.closes).toEqual([link]);
    expect(subject.sent('goodbye', link)[0]?.reason).toContain('the base vector of a patch is unknown');
  });

  test('limits how large the received vector can grow through successive changes', () => {
    const subject = new TestReplica();
    const link = subject.connect('A');
    subject.receive(link, buildVectors(buildManyRows(0)));
    sendPatch(subject, link, buildManyRows(40_000));
    expect(subject.sent('goodbye', link)[0]?.reason).toContain('version vector has too many intervals');
  });

  test('keeps no vector of an unknown bucket', () => {
    const subject = new TestReplica();
    const link = subject.connect('A');
    const unknown = 'unknown' as BucketName;
    subject.receive(link, { type: 'vectors', reply: false, buckets: [[unknown, vector('a:1-1')]] });
    const state = subject.replica.core.links.get(link);
    expect(state?.patches.received.has(unknown)).toBe(false);
    expect(state?.vectors.has(unknown)).toBe(false);
  });

  test('rate-limits the comparison of very large vectors, and resumes later', () => {
    const subject = new TestReplica({ pingTimeoutMs: 1e9, antiEntropyMs: [1e8, 1e8] });
    const link = subject.connect('A');
    subject.receive(link, { type: 'vectors', reply: false, buckets: [[BUCKET, vector('a:1-1')]] });
    sendPatch(subject, link, buildManyRows(0));

    let seq = 1;
    const isNextPatchCompared = (): boolean => {
      seq++;
      sendPatch(subject, link, vector(`a:1-${seq}`));
      const bounds = subject.getRemoteVector(link).get(writerId('a'));
      // The replica updates its copy of the remote vector only when it compares the vectors.
      return bounds.join('-') === `1-${seq}`;
    };
    expect(isNextPatchCompared()).toBe(true);
    const compared = Array.from({ length: 60 }, isNextPatchCompared);
    expect(compared.filter((isSeen) => isSeen).length).toBeLessThan(55);
    subject.advance(1000);
    // The vector changes that arrived while the neighbour was rate-limited are not lost.
    expect(isNextPatchCompared()).toBe(true);
    expect(subject.closes).toEqual([]);
  });

  test('responds to every digest, with empty vectors when rate-limited', () => {
    const subject = new TestReplica({ pingTimeoutMs: 1e9, antiEntropyMs: [1e8, 1e8] });
    const link = subject.connect('A');
    subject.bucket.vector.merge(buildManyRows(0));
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

/** Builds a vector of 40,000 unknown writer ids, numbered from `first`. */
function buildManyRows(first: number): VersionVector {
  const rows = vector('');
  for (let i = first; i < first + 40_000; i++) rows.add(`${i}`.padStart(21, 'x') as never, 1, 1);
  return rows;
}
