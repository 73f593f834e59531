/**
 * Writes to a bucket of another cluster, or to another bucket of the source's cluster.
 *
 * Each value carries its path as tags, one for each hop: `via:<hop>:<connector>:<bucket>:<holder>`. The holder
 * is the id of a peer with that source bucket, because cluster names and bucket names are not unique. The path
 * reveals a loop before the sink writes. Its last hop shows which keys of the target the connector may delete.
 */
import { sleep, waitAtMost } from '../../plumbing/async/abort.ts';
import { bytesFromJson, bytesToJson, isByteArray, isBinaryText } from '../../model/base/stored-value.ts';
import type { Database } from '../../contract/database.ts';
import type { BucketDetails } from '../../contract/schemas/buckets.ts';
import type { KeyChange, KeyValue } from '../../contract/types/options.ts';
import { assert, type ErrorCode, RumeurError, toRumeurError } from '../../model/base/errors.ts';
import { getPolicy } from '../../model/policies/get-policy.ts';
import { openStoredText } from '../exact-values.ts';
import type {
  RecordKey,
  RejectedRecord,
  Sink,
  SinkBatch,
  SinkRecord,
  SinkSession,
} from '../../contract/connectors/sink.ts';
import type { RumeurSinkOptions } from '../../contract/connectors/sink-options.ts';
import { readPem } from './target-tls.ts';

/** A value has at most this many tags. */
const MAX_HOPS = 16;
/** How long `open` waits for the target to catch up. If the target takes longer, the runner sweeps it later. */
const CATCH_UP_WAIT_MS = 1_000;
const CATCH_UP_RETRY_MS = 1_000;
/** Matches `via:<position>:<connector>:<bucket>:<holder>`. */
const HOP_TAG = /^via:(?<position>\d+):(?<connector>[^:]+):(?<bucket>[^:]+):(?<holder>[^:]+)$/;
/** The errors that can affect some keys or all of them. */
const KEY_ERRORS: readonly ErrorCode[] = ['FORBIDDEN', 'TARGET_INVALID'];
/** The errors that blame a record. */
const REJECTIONS: readonly ErrorCode[] = [
  'KEY_INVALID',
  'KEY_LOCKED',
  'VALUE_INVALID',
  'TOO_LARGE',
  'ARGUMENT_INVALID',
];
const INVALID_TARGET = /^(UNAUTHENTICATED|FORBIDDEN|PEER_REFUSED|BUCKET_UNKNOWN|UNSUPPORTED_BY_POLICY)$/;

/** One step of the path that a value has taken through connectors. */
interface Hop {
  readonly connector: string;
  readonly bucket: string;
  readonly holder: string;
}

interface OpenTarget {
  readonly db: Database;
  readonly sinkSession: SinkSession;
  /** The ids of the peers that hold the target bucket. */
  readonly holders: readonly string[];
  /** In a leader bucket, only a linearizable read is sure to see the writes of a former runner. */
  readonly consistency: 'linearizable' | undefined;
  /** Whether the target bucket gives an expiry to the values that have none at the source. */
  readonly hasDefaultTtl: boolean;
  /** In an `lww` bucket, reads may miss those writes until the target has caught up. */
  isBehind: boolean;
}

export class RumeurSink implements Sink {
  /** An anonymous client may have this many pending requests. */
  readonly maxBatchRecords = 100;
  readonly #options: RumeurSinkOptions;
  #client: Database | undefined;
  #opened: OpenTarget | undefined;

  constructor(options: RumeurSinkOptions) {
    this.#options = options;
  }

  get isBehind(): boolean {
    return this.#opened?.isBehind ?? false;
  }

  async open(sinkSession: SinkSession): Promise<undefined> {
    const client = await connectTarget(this.#options, sinkSession).catch(throwTargetError);
    // The runner may have given up on this call, and closed the sink already.
    if (sinkSession.signal.aborted) await client?.close();
    sinkSession.signal.throwIfAborted();
    this.#client = client;
    // The session keeps the reads and writes in order across the peers of the target.
    const targetDb = client ?? sinkSession.source;
    const db = targetDb.session();
    const holders = await listHolders(db, this.#options.bucket).catch(throwTargetError);
    const { name, policy, placement, ttlMs } = await db
      .showBucket(this.#options.bucket)
      .catch(throwTargetError);
    const { usesConsensus } = getPolicy(policy);
    // Without a fence, the caller only reads. A leader's reply needs no further acks, except for `all`.
    const needsDisk = usesConsensus ? this.#options.acks === 'all' : this.#options.acks !== 0;
    if (sinkSession.fence && needsDisk) checkDurableHolder(name, placement);
    const consistency = usesConsensus ? 'linearizable' : undefined;
    sinkSession.signal.throwIfAborted();
    this.#opened = {
      db,
      sinkSession,
      holders,
      consistency,
      hasDefaultTtl: ttlMs !== undefined,
      isBehind: !usesConsensus,
    };
    await waitAtMost(this.#catchUp(this.#opened), CATCH_UP_WAIT_MS);
  }

  /** Resolves when the target's reads see the writes of earlier connections, or the connection has ended. */
  async #catchUp(target: OpenTarget): Promise<void> {
    const { signal } = target.sinkSession;
    while (target.isBehind && !signal.aborted) {
      // The runner logs that the sink is behind. Any other fault of the target also fails the writes.
      const check = await target.db
        .checkSync({ bucket: this.#options.bucket, signal })
        .catch(() => undefined);
      if (check?.inSync) target.isBehind = false;
      else await sleep(CATCH_UP_RETRY_MS, signal);
    }
  }

  async write({ records }: SinkBatch): Promise<RejectedRecord[]> {
    const { db, sinkSession } = this.#state;
    const { source, signal } = sinkSession;
    const sourceHolders = new Map<string, string | undefined>();
    for (const { bucket, value } of records) {
      if (value === undefined || sourceHolders.has(bucket)) continue;
      const [holder] = await listHolders(source, bucket);
      sourceHolders.set(bucket, holder);
    }
    const targetBucket = this.#options.bucket;
    const acks = this.#options.acks === 0 ? undefined : this.#options.acks;
    const apply = async (part: readonly SinkRecord[]): Promise<RejectedRecord[]> => {
      try {
        const conversions = part.map((record) => this.#toChange(record, sourceHolders.get(record.bucket)));
        const converted = await Promise.all(conversions);
        const changes = converted.filter((change) => change !== undefined);
        if (changes.length > 0) await openStoredText(db, targetBucket).batch(changes, { acks, signal });
        return [];
      } catch (thrown) {
        if (!mayBeCausedByRecord(thrown)) throwTargetError(thrown);
        if (part.length <= 1) return part.map((record) => ({ record, error: toRecordError(thrown) }));
        // Write each record by itself, to find those that fail.
        const rejections = await Promise.all(part.map((record) => apply([record])));
        return rejections.flat();
      }
    };
    return apply(records);
  }

  /** Returns `undefined` for the delete of a key that this connector has not written. */
  async #toChange(
    record: SinkRecord,
    sourceHolder: string | undefined,
  ): Promise<KeyChange<string> | undefined> {
    const key = this.#toKey(record);
    const value = isByteArray(record.value) ? bytesToJson(record.value) : record.json;
    if (value === undefined) {
      const ownEntry = await this.#readOwn(record);
      return ownEntry ? { key, deleted: true } : undefined;
    }
    return { key, value, expiresAt: record.expiresAt, tags: this.#extendPath(record, sourceHolder) };
  }

  async *scan(): AsyncIterable<RecordKey[]> {
    const { db, sinkSession } = this.#state;
    const { bucket, keyPrefix } = this.#options;
    const range = { bucket, prefix: keyPrefix, limit: this.maxBatchRecords, signal: sinkSession.signal };
    let after: string | undefined;
    for (;;) {
      const entries = await db
        .entries({ ...range, after })
        .toArray()
        .catch(throwTargetError);
      if (entries.length === 0) return;
      after = entries.at(-1)?.key;
      yield entries.flatMap((entry) => {
        const source = this.#findSourceBucket(entry);
        if (source === undefined) return [];
        const prefix = this.#getReadPrefix(source);
        return entry.key.startsWith(prefix) ? [{ bucket: source, key: entry.key.slice(prefix.length) }] : [];
      });
    }
  }

  async compare(records: readonly SinkRecord[]): Promise<{ record: SinkRecord; isMissing: boolean }[]> {
    const entries = await Promise.all(records.map((record) => this.#readOwn(record))).catch(throwTargetError);
    return records.flatMap((record, i) => {
      const entry = entries[i];
      const takesDefault = record.expiresAt === undefined && this.#state.hasDefaultTtl;
      const expected = takesDefault ? { ...record, expiresAt: entry?.expiresAt } : record;
      return isSameState(entry, expected) ? [] : [{ record, isMissing: !entry }];
    });
  }

  async close(): Promise<void> {
    await this.#client?.close();
  }

  get #state(): OpenTarget {
    assert(this.#opened !== undefined, 'the sink is open');
    return this.#opened;
  }

  #toKey({ bucket, key }: RecordKey): string {
    const bucketPrefix = this.#state.sinkSession.hasSeveralBuckets ? `${bucket}/` : '';
    return `${this.#options.keyPrefix}${bucketPrefix}${key}`;
  }

  /** Reads do not call the writer's `toKey`, because `verify` would then miss a bug in it. */
  #getReadPrefix(bucket: string): string {
    const { keyPrefix } = this.#options;
    return this.#state.sinkSession.hasSeveralBuckets ? `${keyPrefix}${bucket}/` : keyPrefix;
  }

  /** Returns the source bucket of a value that this connector has written. */
  #findSourceBucket({ tags }: KeyValue): string | undefined {
    const last = parsePath(tags).at(-1);
    return last?.connector === this.#state.sinkSession.connector ? last.bucket : undefined;
  }

  /** Returns the target's entry for a record, if this connector has written it. */
  async #readOwn(record: RecordKey): Promise<KeyValue<string> | undefined> {
    const { db, sinkSession, consistency } = this.#state;
    const options = { consistency, signal: sinkSession.signal };
    try {
      const key = this.#getReadPrefix(record.bucket) + record.key;
      const entry = await openStoredText(db, this.#options.bucket).entry(key, options);
      if (!entry) return undefined;
      return this.#findSourceBucket(entry) === record.bucket ? entry : undefined;
    } catch (thrown) {
      if (toRumeurError(thrown).code === 'KEY_INVALID') return undefined;
      throw thrown;
    }
  }

  /** Returns the tags for the target. @throws `TARGET_INVALID` */
  #extendPath({ bucket, key, tags }: SinkRecord, holder = 'unknown'): string[] {
    const { sinkSession, holders } = this.#state;
    const path = [...parsePath(tags), { connector: sinkSession.connector, bucket, holder }];
    const isLoop = path.some((hop) => hop.bucket === this.#options.bucket && holders.includes(hop.holder));
    if (!isLoop && path.length <= MAX_HOPS) {
      return path.map((hop, i) => `via:${i}:${hop.connector}:${hop.bucket}:${hop.holder}`);
    }
    const problem = isLoop ? 'would return to a bucket that it came from' : `would exceed ${MAX_HOPS} hops`;
    const steps = path.map((hop) => `${hop.bucket} -(${hop.connector})-> `);
    const route = steps.join('') + this.#options.bucket;
    throw new RumeurError('TARGET_INVALID', `the key ${JSON.stringify(key)} ${problem}: ${route}`, {
      hint: 'remove one of these connectors, or exclude the copied keys from its source with a prefix',
    });
  }
}

async function loadFingerprintTrust(fingerprint: string): Promise<{ readonly agent: object }> {
  const { createFingerprintAgent } = await import('../../security/server-verification/fingerprint-agent.ts');
  return { agent: createFingerprintAgent(fingerprint) };
}

async function connectTarget(
  { endpoints, tokenFile, caFile, fingerprint }: RumeurSinkOptions,
  { readSecret }: SinkSession,
): Promise<Database | undefined> {
  if (endpoints === undefined) return undefined;
  const { connect } = await import('../../client/connect.ts');
  const token = tokenFile === undefined ? undefined : await readSecret(tokenFile);
  const ca = caFile === undefined ? undefined : { ca: await readPem(caFile) };
  const tls = fingerprint === undefined ? ca : await loadFingerprintTrust(fingerprint);
  // The runner retries by itself, and must be able to stop between two attempts.
  return connect({ endpoints, token, tls, waitForReady: false });
}

/** Only a peer with a disk sends acks, and only such a peer is assigned a bucket. @throws `TARGET_INVALID` */
function checkDurableHolder(bucket: string, placement: BucketDetails['placement']): void {
  const holders = placement.flatMap((shard) => shard.holders);
  if (holders.some(({ assigned }) => assigned)) return;
  throw new RumeurError(
    'TARGET_INVALID',
    `no peer of the target is assigned to store bucket '${bucket}' on disk`,
    {
      hint: 'add a peer with a data directory that holds the bucket, or set "to.acks" to 0 for an in-memory target',
    },
  );
}

function mayBeCausedByRecord(thrown: unknown): boolean {
  const { code } = toRumeurError(thrown);
  // The records of a batch that spans shards can still be written one at a time.
  return KEY_ERRORS.includes(code) || REJECTIONS.includes(code) || code === 'CROSS_SHARD';
}

/** Converts the error of writing a single record. */
function toRecordError(thrown: unknown): RumeurError {
  const { code, message, hint } = toRumeurError(thrown);
  if (KEY_ERRORS.includes(code)) return toTargetError(thrown);
  return new RumeurError('RECORD_REJECTED', `the target bucket rejects the record: ${message}`, {
    hint: hint ?? 'correct the value or the transform, then run `connector retry`',
  });
}

/** Gives an error of the target its own code, so that it cannot pass for an error of the source. */
function toTargetError(cause: unknown): RumeurError {
  const error = toRumeurError(cause);
  if (/^(CONNECTOR|TARGET|CONFIG)_/.test(error.code)) return error;
  const code = INVALID_TARGET.test(error.code) ? 'TARGET_INVALID' : 'TARGET_FAILED';
  const message = `the target failed with ${error.code}: ${error.message}`;
  const details = { isFull: error.code === 'MEMORY_FULL' };
  return new RumeurError(code, message, { hint: suggestFix(error), details, cause });
}

function suggestFix({ code, hint }: RumeurError): string {
  if (code === 'UNSUPPORTED_BY_POLICY') return 'use a target bucket with the policy lww or leader';
  if (code === 'PEER_REFUSED') {
    return 'set "to.fingerprint" to the output of "fingerprint --cluster" at the target, or set "to.caFile"';
  }
  return hint ?? 'check that the target is reachable';
}

function throwTargetError(cause: unknown): never {
  throw toTargetError(cause);
}

async function listHolders(db: Database, bucket: string): Promise<string[]> {
  const { placement } = await db.showBucket(bucket);
  return placement.flatMap(({ holders }) => holders.map(({ id }) => id));
}

function parsePath(tags: readonly string[] = []): Hop[] {
  const hops: (Hop & { readonly position: number })[] = [];
  for (const tag of tags) {
    const fields = HOP_TAG.exec(tag)?.groups;
    if (!fields) continue;
    const { position, connector = '', bucket = '', holder = '' } = fields;
    hops.push({ position: Number(position), connector, bucket, holder });
  }
  return hops.sort((a, b) => a.position - b.position);
}

function isSameState(entry: KeyValue<string> | undefined, { value, json, expiresAt }: SinkRecord): boolean {
  if (!entry) return value === undefined;
  if (entry.expiresAt !== expiresAt) return false;
  if (!isByteArray(value)) return entry.value === json;
  return isBinaryText(entry.value) && Buffer.compare(bytesFromJson(entry.value), value) === 0;
}
