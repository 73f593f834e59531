import { isDeepStrictEqual } from 'node:util';
import { getOrCreate } from '../../src/model/base/collections.js';
import { RumeurError, toRumeurError } from '../../src/model/base/errors.js';
import { findShard } from '../../src/model/base/find-shard.js';
import { contextToText } from '../../src/model/policies/client-causal-context.js';
import { STAMP_ZERO } from '../../src/model/timestamp.js';
import { VersionVector } from '../../src/model/vector/version-vector.js';
import type { Connection } from '../../src/client/connection.js';
import type { Reply } from '../../src/contract/operation.js';
import type { ImportRecord } from './record-format.js';
import type { ImportSink } from './batch-sender.js';

/** The maximum number of set members in one `sadd`. */
const MAX_MEMBERS_PER_CALL = 1000;
/**
 * An empty causal context. A write with this context adds a sibling and does not replace any existing value.
 */
const EMPTY_CONTEXT = contextToText({ dots: new VersionVector(), stamp: STAMP_ZERO });

type Write = (entry: ImportRecord) => Promise<unknown>;

/**
 * Creates a sink for one bucket. The sink writes records using the operations that the bucket's policy
 * supports.
 */
export function createBucketSink(client: Connection, bucket: string, policy: string): ImportSink {
  const plain = { bucket };
  const options = { ...plain, raw: true };
  const callWith =
    (given: object): Call =>
    (event, key, ...more) =>
      client.call(event, key, ...more, given);
  const call = callWith(options);
  const setMany = splitByShard(async (entries) => {
    if (entries.some(({ expiresAt, tags }) => (expiresAt ?? tags) !== undefined)) {
      await client.call('batch', entries.map(toChange), options);
    } else {
      await client.call(
        'setMany',
        entries.map(({ key, value: text }) => [key, text]),
        options,
      );
    }
  });
  switch (policy) {
    case 'counter':
      return createSequentialSink((entry) => setCounter(client, bucket, entry));
    case 'set':
      return { ...createSequentialSink((entry) => addAll(callWith(plain), entry)), isAdditive: true };
    case 'siblings':
      return createSequentialSink(({ key, value: text, beside }) =>
        (beside === true ? callWith({ ...options, context: EMPTY_CONTEXT }) : call)('set', key, text),
      );
    case 'fww':
      return { setMany, set: (entry) => setOnce(call, entry) };
    default:
      return {
        setMany,
        set: (entry) => setMany([entry]),
      };
  }
}

/** A batch must stay within one shard. The first refusal reports the number of shards, for later calls. */
function splitByShard(write: ImportSink['setMany']): ImportSink['setMany'] {
  let shards = 1;
  return async (entries) => {
    const groups = new Map<number, ImportRecord[]>();
    for (const entry of entries) {
      getOrCreate(groups, shards > 1 ? findShard(entry.key, shards) : 0, () => []).push(entry);
    }
    const outcomes = await Promise.allSettled(Array.from(groups.values(), write));
    const refused = outcomes.find((outcome) => outcome.status === 'rejected');
    if (!refused) return;
    const error = toRumeurError(refused.reason);
    if (error.code === 'CROSS_SHARD') shards = Number(error.details?.['shards']);
    throw error;
  };
}

/**
 * Checks whether a bucket with this policy can store the whole record. Returns `undefined` if it can, and
 * otherwise a description of the unsupported part.
 */
export function findUnsupported(entry: ImportRecord, policy: string): string | undefined {
  const hasMetadata = policy === 'lww' || policy === 'leader';
  if (entry.tags !== undefined && !hasMetadata) return 'tags';
  if (entry.expiresAt !== undefined && !hasMetadata && policy !== 'counter') return 'an expiry time';
  if (entry.beside === true && policy !== 'siblings') return 'a second value under one key';
  return entry.continued === true && policy !== 'set' ? 'further members of a set' : undefined;
}

const toChange = ({ key, value, expiresAt, tags }: ImportRecord): object => ({ key, value, expiresAt, tags });

type Call = (event: string, key: string, ...more: readonly unknown[]) => Promise<Reply>;

/**
 * Creates a sink that serializes the writes to each key, because a write may depend on the key's current
 * value. Writes to different keys run concurrently.
 */
function createSequentialSink(write: Write): ImportSink {
  const last = new Map<string, Promise<unknown>>();
  const set = async (entry: ImportRecord): Promise<void> => {
    const written = (last.get(entry.key) ?? Promise.resolve()).then(() => write(entry));
    const ended = written.catch(() => undefined);
    last.set(entry.key, ended);
    try {
      await written;
    } finally {
      if (last.get(entry.key) === ended) last.delete(entry.key);
    }
  };
  const setMany = async (entries: readonly ImportRecord[]): Promise<void> => {
    const outcomes = await Promise.allSettled(entries.map(set));
    const refused = outcomes.find((outcome) => outcome.status === 'rejected');
    if (refused) throw refused.reason;
  };
  return { setMany, set };
}

/**
 * Sets a counter by adding the difference between the imported value and the current value. Concurrent
 * increments by other clients are added on top.
 */
async function setCounter(
  client: Connection,
  bucket: string,
  { key, value, expiresAt }: ImportRecord,
): Promise<void> {
  const sum = typeof value === 'string' ? Number(value) : NaN;
  if (!Number.isInteger(sum)) throw invalidValueError('a counter value must be an integer', value);
  if (!Number.isSafeInteger(sum)) {
    throw invalidValueError('an imported counter must be at most 2^53 - 1', value);
  }
  const { value: row } = await client.call('entry', key, { bucket });
  const present = row as { readonly value: number; readonly expiresAt?: number } | null;
  if (present && present.expiresAt === expiresAt) {
    if (sum !== present.value) await client.call('incr', key, sum - present.value, { bucket });
    return;
  }
  // An expiry can be set only when a counter is created. If the counter already exists, delete it and create
  // it again.
  if (present) await client.call('delete', key, { bucket });
  await client.call('incr', key, sum, { bucket, expiresAt });
}

async function addAll(call: Call, { key, value }: ImportRecord): Promise<void> {
  const members: unknown = typeof value === 'string' ? JSON.parse(value) : undefined;
  if (!Array.isArray(members)) throw invalidValueError('a set value must be an array of strings', value);
  for (let i = 0; i < members.length; i += MAX_MEMBERS_PER_CALL) {
    await call('sadd', key, members.slice(i, i + MAX_MEMBERS_PER_CALL));
  }
}

/**
 * Writes to a first-write-wins bucket. An `EXISTS` error is ignored if the key already has the same value.
 */
async function setOnce(call: Call, { key, value }: ImportRecord): Promise<void> {
  try {
    await call('set', key, value);
  } catch (thrown) {
    if (
      toRumeurError(thrown).code !== 'EXISTS' ||
      !isDeepStrictEqual((await call('get', key)).value, value)
    ) {
      throw thrown;
    }
  }
}

const invalidValueError = (rule: string, value: string | Uint8Array): RumeurError =>
  new RumeurError(
    'VALUE_INVALID',
    `${rule}, got ${typeof value === 'string' ? value.slice(0, 60) : 'bytes'}`,
  );
