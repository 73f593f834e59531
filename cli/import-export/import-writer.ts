import { isDeepStrictEqual } from 'node:util';
import { RumeurError, toRumeurError } from '../../src/model/base/errors.ts';
import { findShard } from '../../src/model/base/find-shard.ts';
import { contextToText } from '../../src/model/policies/client-causal-context.ts';
import { STAMP_ZERO } from '../../src/model/timestamp.ts';
import { VersionVector } from '../../src/model/vector/version-vector.ts';
import type { Connection } from '../../src/client/connection.ts';
import type { ImportRecord } from './record-format.ts';
import type { BulkWriter } from '../bulk-load/bulk-loader.ts';
import { CallPipeline } from '../bulk-load/call-pipeline.ts';

/** How much of an invalid value an error message quotes. */
const MAX_QUOTED_CHARACTERS = 60;
/** The maximum number of set members in one `sadd`. */
const MAX_SET_MEMBERS_PER_CALL = 1000;
/**
 * An empty causal context. A write with this context adds a sibling and does not replace any existing value.
 */
export const EMPTY_CONTEXT = contextToText({ dots: new VersionVector(), stamp: STAMP_ZERO });

export const createImportPipeline = (retryTimeoutMs: number, comparesWithStore = false): CallPipeline =>
  new CallPipeline({ maxCalls: 4, retryTimeoutMs, comparesWithStore });

/** Writes imported records over the values of one bucket, with the operations that its policy supports. */
export class ImportWriter implements BulkWriter<ImportRecord> {
  readonly maxBatchValues = 1000;
  readonly maxBatchBytes = 256 * 1024;
  readonly #client: Connection;
  readonly #bucket: string;
  readonly #policy: string;
  /** The first `CROSS_SHARD` error reports the real number. */
  #shardCount = 1;

  constructor(client: Connection, bucket: string, policy: string) {
    this.#client = client;
    this.#bucket = bucket;
    this.#policy = policy;
  }

  countValues(): number {
    return 1;
  }

  estimateBytes({ key, value, tags }: ImportRecord): number {
    return key.length + value.length + (tags?.join().length ?? 0);
  }

  write(records: readonly ImportRecord[]): Promise<void> {
    switch (this.#policy) {
      case 'counter':
        return writeByKey(records, (record) => this.#setCounter(record));
      case 'set':
        return writeByKey(records, (record) => this.#addSetMembers(record));
      case 'siblings':
        return writeByKey(records, (record) => this.#setSibling(record));
      case 'fww':
        return this.#setOnce(records);
      default:
        return this.#setByShard(records);
    }
  }

  /** Makes one call for each shard, because an atomic write cannot span shards. */
  async #setByShard(records: readonly ImportRecord[]): Promise<void> {
    const shardCount = this.#shardCount;
    const groups = shardCount === 1 ? [records] : groupRecords(records, (key) => findShard(key, shardCount));
    try {
      await awaitAll(groups.map((group) => this.#setAtomically(group)));
    } catch (thrown) {
      const { code, details } = toRumeurError(thrown);
      if (code !== 'CROSS_SHARD') throw thrown;
      const reportedCount = details?.['shards'];
      if (typeof reportedCount !== 'number' || reportedCount === shardCount) throw thrown;
      this.#shardCount = reportedCount;
      await this.#setByShard(records);
    }
  }

  async #setAtomically(records: readonly ImportRecord[]): Promise<void> {
    const options = { bucket: this.#bucket, raw: true };
    const hasMetadata = records.some(({ expiresAt, tags }) => expiresAt !== undefined || tags !== undefined);
    if (hasMetadata) {
      const changes = records.map(({ key, value, expiresAt, tags }) => ({ key, value, expiresAt, tags }));
      await this.#client.call('batch', changes, options);
    } else {
      const pairs = records.map(({ key, value }) => [key, value] as const);
      await this.#client.call('setMany', pairs, options);
    }
  }

  /**
   * Writes to a first-write-wins bucket. If a key exists, the batch fails, and the loader sends each record
   * alone. A record then succeeds if its key already has the same value.
   */
  async #setOnce(records: readonly ImportRecord[]): Promise<void> {
    const [record] = records;
    if (!record || records.length > 1) return this.#setByShard(records);
    const options = { bucket: this.#bucket, raw: true };
    try {
      await this.#client.call('set', record.key, record.value, options);
    } catch (thrown) {
      if (toRumeurError(thrown).code !== 'EXISTS') throw thrown;
      const existing = await this.#client.call('get', record.key, options);
      if (!isDeepStrictEqual(existing.value, record.value)) throw thrown;
    }
  }

  async #setSibling({ key, value, beside }: ImportRecord): Promise<void> {
    const context = beside ? EMPTY_CONTEXT : undefined;
    await this.#client.call('set', key, value, { bucket: this.#bucket, raw: true, context });
  }

  /** Adds the difference from the current value. Concurrent increments by other clients are added on top. */
  async #setCounter({ key, value, expiresAt }: ImportRecord): Promise<void> {
    const bucket = this.#bucket;
    const wanted = parseCounter(value);
    const { value: current } = await this.#client.call('entry', key, { bucket });
    if (current && current.expiresAt === expiresAt) {
      const difference = wanted - Number(current.value);
      if (difference !== 0) await this.#client.call('incr', key, difference, { bucket });
      return;
    }
    // An expiry can be set only when a counter is created.
    if (current) await this.#client.call('delete', key, { bucket });
    await this.#client.call('incr', key, wanted, { bucket, expiresAt });
  }

  async #addSetMembers({ key, value }: ImportRecord): Promise<void> {
    const members: unknown = typeof value === 'string' ? JSON.parse(value) : undefined;
    if (!Array.isArray(members)) throw createValueError('a set value must be an array of strings', value);
    for (let i = 0; i < members.length; i += MAX_SET_MEMBERS_PER_CALL) {
      const page = members.slice(i, i + MAX_SET_MEMBERS_PER_CALL) as string[];
      await this.#client.call('sadd', key, page, { bucket: this.#bucket });
    }
  }
}

/** Writes different keys concurrently, and the records of one key in order. */
function writeByKey(
  records: readonly ImportRecord[],
  write: (record: ImportRecord) => Promise<void>,
): Promise<void> {
  const groups = groupRecords(records, (key) => key);
  const writes = groups.map(async (group) => {
    for (const record of group) await write(record);
  });
  return awaitAll(writes);
}

function groupRecords(
  records: readonly ImportRecord[],
  getGroup: (key: string) => unknown,
): ImportRecord[][] {
  const groups = new Map<unknown, ImportRecord[]>();
  for (const record of records) groups.getOrInsertComputed(getGroup(record.key), () => []).push(record);
  return [...groups.values()];
}

/** Unlike `Promise.all`, rejects only after every write has settled, so that a retry cannot overtake one. */
async function awaitAll(writes: readonly Promise<void>[]): Promise<void> {
  for (const outcome of await Promise.allSettled(writes)) {
    if (outcome.status === 'rejected') throw outcome.reason;
  }
}

export function parseCounter(value: ImportRecord['value']): number {
  const sum = typeof value === 'string' ? Number(value) : NaN;
  if (!Number.isInteger(sum)) throw createValueError('a counter value must be an integer', value);
  if (!Number.isSafeInteger(sum)) {
    throw createValueError('an imported counter must be at most 2^53 - 1', value);
  }
  return sum;
}

function createValueError(rule: string, value: ImportRecord['value']): RumeurError {
  const quoted = typeof value === 'string' ? value.slice(0, MAX_QUOTED_CHARACTERS) : 'bytes';
  return new RumeurError('VALUE_INVALID', `${rule}, got ${quoted}`);
}
