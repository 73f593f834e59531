import { readFileSync } from 'node:fs';
import { toHex } from '../../src/model/base/bytes.ts';
import type { LeaderCommand } from '../../src/model/consensus/leader-command-types.ts';
import type { BucketName, PeerId } from '../../src/model/base/ids.ts';
import { describeMessage, encodeDescribed } from '../unit/protocol/wire-json.ts';

export interface MessageSample {
  /** In the JSON notation of test/unit/protocol/wire-json.ts. */
  readonly message: { readonly type: string };
  readonly hex: string;
}

const HASH = '000102030405060708090a0b0c0d0e0f';
const PEER = 'peer-id-of-peer-one-1';
const WRITER = 'writer-of-peer-one-01';
const patches = [{ index: 0, base: HASH, removed: [WRITER] }];
const generation = { id: 'backup', createdAt: 1_700_000_000_000, source: 's', leaderBuckets: ['seats'] };
const voter = { peer: PEER, voterId: PEER, name: 'one', url: null };
const NO_STAMP = '0000000000000000';
const placedMember = {
  peer: PEER,
  name: 'one',
  url: null,
  number: '018bcfe568000003',
  writerIds: [WRITER],
  vectors: [],
  evictedUpTo: NO_STAMP,
  downUpTo: NO_STAMP,
  bannedAt: NO_STAMP,
  readmittedAt: NO_STAMP,
  copies: [['orders@k3x9ab000', 'leaving']],
  labels: ['shop=lyon'],
  isVacating: true,
  borrowedUpTo: '018bcfe568000000',
};
const history = {
  removals: [{ writerId: WRITER, seq: 2, stamp: '018bcfe568000003', key: 'k', expiredAt: 9 }],
  forgotten: { dots: { [WRITER]: '1-1' }, expiredUpTo: 8 },
};
const lock = { name: 'report', id: 'holder-1' };
const idempotency = { key: 'i', fingerprint: 'f' };
const part = {
  checks: [{ key: 'a', version: null }],
  ops: [
    { key: 'a', expiresAt: 9, ttlMs: 8, value: '1', tags: ['t'] },
    { key: 'b', increment: 2 },
  ],
  idempotency,
};

/** A sample of each command. The compiler requires an entry for each. */
const COMMANDS: Record<LeaderCommand['do'], LeaderCommand> = {
  write: {
    do: 'write',
    ops: [
      { key: 'a', idempotencyKey: 'i', value: '1', ifVersion: null, tags: ['t'], expiresAt: 9 },
      { key: 'b', increment: 2 },
      { key: 'c', touch: true },
      { key: 'd', members: ['m'], areIn: true },
    ],
    leaderOnlyAck: false,
  },
  read: { do: 'read', keys: ['a'] },
  commit: { do: 'commit', ...part },
  prepare: {
    do: 'prepare',
    header: { id: 't', startedAt: 7, buckets: ['eu', 'us'] as BucketName[] },
    ...part,
  },
  decide: { do: 'decide', id: 't', verdict: { rows: [{ found: true, sum: 2 }] }, idempotency },
  finish: { do: 'finish', id: 't', commit: true },
  pause: { do: 'pause', id: 'b', durationMs: 2000 },
  forget: { do: 'forget', id: 't' },
  resolve: { do: 'resolve', id: 't', startedAt: 7 },
  seal: { do: 'seal', dryRun: true },
  inquire: { do: 'inquire', id: 't' },
  lock: { do: 'lock', ...lock, mode: 'shared', ttlMs: 9, waitMs: 8, waitedMs: 7, by: 'one', requestId: 'r' },
  renew: { do: 'renew', ...lock },
  unlock: { do: 'unlock', ...lock },
  cancelWait: { do: 'cancelWait', name: 'report', requestId: 'r' },
  forceUnlock: { do: 'forceUnlock', name: 'report' },
  locks: { do: 'locks' },
  voters: { do: 'voters', peers: [PEER as PeerId] },
};

/** Further samples of a message type, as changes to its example. Add one for each optional field. */
const VARIANTS: Readonly<Record<string, readonly object[]>> = {
  hello: [
    { large: ['default'], temporary: true },
    { generation, emptyAt: 1_800_000_000_000 },
    { copies: [['orders@k3x9ab12.7', 'joining']], zone: 'eu' },
    { knownPeers: [7, 4_000_000_000], expectsMember: true },
  ],
  voterHello: [
    {
      bootstrapConfig: {
        writerId: WRITER,
        voters: [voter],
        recoveries: [{ id: 'r', upTo: 3 }],
        baseIndex: 7,
        tokenOffset: 9,
      },
    },
    { bootstrapConfig: null, awaitsSeed: true },
  ],
  ping: [{ newHops: 0 }, { wantsRelayed: true }],
  pong: [
    {
      progress: [
        { peer: PEER, number: '018bcfe568000003', ageMs: 9, unannounced: [['default', { [WRITER]: '6-9' }]] },
      ],
    },
  ],
  ackRequest: [
    { level: 'applied', zone: 'eu', skipped: [PEER] },
    { level: 'applied', exempt: [PEER] },
  ],
  ackResponse: [{ level: 'applied', far: [PEER] }],
  vectorReport: [{ copies: null, buckets: [] }],
  digest: [{ ttl: { cutoff: 29_000_000, hashes: [{ bucket: 'default', hash: HASH }] } }],
  vectors: [{ patches }],
  prune: [{ bucket: 'orders@k3x9ab12' }],
  chunk: [{ history }, { bucket: 'default', patches }, { paused: true }],
  credit: [{ received: { [WRITER]: '6-9' } }],
  differ: [{ bucket: 'default', patches }],
  deltaRequest: [{ patches }, { needed: 4 }],
  members: [{ patches }, { records: [placedMember] }],
  statusRequest: [{ checkupFor: PEER }, { maxClients: 20 }],
  forward: Object.values(COMMANDS).map((command) => ({ command })),
  forwardResult: [
    { response: { verdict: { failed: [0] }, replayOf: 't' } },
    { response: { isPaused: true, prepareIndex: 7 } },
    { response: { verdict: { invalid: 'm' }, isCommitted: false, isPrepared: true } },
    { response: { error: { code: 'NOT_LEADER', message: 'm', hint: 'h', details: { term: 2 } } } },
  ],
};

/** Encodes the example of each message, and its variants. */
export function buildMessageSamples(): MessageSample[] {
  const text = readFileSync(new URL('message-examples.json', import.meta.url), 'utf8');
  const examples = JSON.parse(text) as { type: string }[];
  return examples.flatMap((example) => {
    const variants = VARIANTS[example.type] ?? [];
    return [{}, ...variants].map((variant) => {
      const bytes = encodeDescribed({ ...example, ...variant });
      const message = JSON.parse(JSON.stringify(describeMessage(bytes))) as MessageSample['message'];
      return { message, hex: toHex(bytes) };
    });
  });
}
