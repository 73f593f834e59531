/**
 * Writes to a bucket of another cluster, or to another bucket of the source's cluster.
 *
 * Each value carries its path as tags, one for each hop: `via:<hop>:<connector>:<bucket>:<holder>`. The holder
 * is the id of a peer with that source bucket, because cluster names and bucket names are not unique. The path
 * reveals a loop before the sink writes. Its last hop shows which keys of the target the connector may delete.
 */
import { waitAtMost } from '../../contract/abort.js';
import { bytesFromJson, bytesToJson, isByteArray, isStoredBytes } from '../../contract/bytes-value.js';
import type { Database } from '../../contract/database.js';
import type { KeyChange, KeyValue } from '../../contract/types/options.js';
import { assert, type ErrorCode, RumeurError, toRumeurError } from '../../model/base/errors.js';
import { getPolicy } from '../../model/policies/registry.js';
import { openStoredText } from '../exact-values.js';
import type {
  RecordKey,
  RejectedRecord,
  Sink,
  SinkBatch,
  SinkRecord,
  SinkSession,
} from '../../contract/connectors/sink.js';
import type { RumeurSinkOptions } from '../../contract/connectors/sink-options.js';
import { TargetBarrier } from './rumeur-barrier.js';
import { readPem } from './target-tls.js';

/** A value has at most this many tags. */
const MAX_HOPS = 16;
/** How long `open` waits for the barrier. A healthy target passes it sooner, which saves a sweep. */
const BARRIER_WAIT_MS = 1_000;
const HOP_TAG = /^via:(\d+):([^:]+):([^:]+):([^:]+)$/;
/** The errors that can affect some keys or all of them. */
const KEY_ERRORS: readonly ErrorCode[] = ['FORBIDDEN', 'CONNECTOR_LOOP'];
/** The errors that blame a record. */
const REJECTIONS = /^(KEY_|VALUE_|ARGUMENT_INVALID)/;
const INVALID_TARGET = /^(UNAUTHENTICATED|FORBIDDEN|PEER_REFUSED|BUCKET_UNKNOWN|UNSUPPORTED_BY_POLICY)$/;
/** The errors after which the records of a batch can still be written one at a time. */
const BATCH_ERRORS: readonly ErrorCode[] = ['CROSS_SHARD', 'BATCH_TOO_LARGE'];

interface OpenTarget {
  db: Database;
  readonly session: SinkSession;
  /** The ids of the peers that hold the target bucket. */
  readonly holders: readonly string[];
  /** In a leader bucket, only a linearizable read is sure to see the writes of a former runner. */
  readonly consistency: 'linearizable' | undefined;
  /** In an `lww` bucket, reads see those writes once this barrier has passed. */
  readonly barrier: TargetBarrier | undefined;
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
    return this.#opened?.barrier?.isWaiting === true;
  }

  async open(session: SinkSession): Promise<undefined> {
    const client = await connectTarget(this.#options, session).catch(throwTargetError);
    // The runner may have given up on this call, and closed the sink already.
    if (session.signal.aborted) await client?.close();
    session.signal.throwIfAborted();
    this.#client = client;
    // The session keeps the reads and writes in order across the peers of the target.
    const db = (client ?? session.source).session();
    const holders = await listHolders(db, this.#options.bucket).catch(throwTargetError);
    const { name, policy } = await db.showBucket(this.#options.bucket).catch(throwTargetError);
    const consistency = getPolicy(policy).usesConsensus ? 'linearizable' : undefined;
    const barrier = consistency === undefined ? new TargetBarrier(name) : undefined;
    session.signal.throwIfAborted();
    this.#opened = { db, session, holders, consistency, barrier };
    if (barrier) await waitAtMost(barrier.wait(db, this.#options, session.signal), BARRIER_WAIT_MS);
  }

  async write({ records }: SinkBatch): Promise<RejectedRecord[]> {
    this.#applyBarrier();
    const { db, session } = this.#state;
    const { bucket, acks } = this.#options;
    const sourceHolders = new Map<string, string | undefined>();
    for (const name of new Set(records.filter(({ value }) => value !== undefined).map((one) => one.bucket))) {
      sourceHolders.set(name, (await listHolders(session.source, name))[0]);
    }
    const toChange = async (record: SinkRecord): Promise<KeyChange<string>[]> => {
      const key = this.#toKey(record);
      const { expiresAt } = record;
      const value = isByteArray(record.value) ? bytesToJson(record.value) : record.json;
      if (value === undefined) return (await this.#readOwn(record)) ? [{ key, deleted: true }] : [];
      return [{ key, value, expiresAt, tags: this.#extendPath(record, sourceHolders.get(record.bucket)) }];
    };
    const apply = async (some: readonly SinkRecord[]): Promise<RejectedRecord[]> => {
      try {
        const changes = (await Promise.all(some.map(toChange))).flat();
        if (changes.length > 0) {
          await openStoredText(db, bucket).batch(changes, { acks, signal: session.signal });
        }
        return [];
      } catch (thrown) {
        const { code, message, hint } = toRumeurError(thrown);
        const isKeyError = KEY_ERRORS.includes(code);
        if (!isKeyError && !REJECTIONS.test(code) && !BATCH_ERRORS.includes(code)) throwTargetError(thrown);
        if (some.length > 1) return (await Promise.all(some.map((record) => apply([record])))).flat();
        if (isKeyError) return some.map((record) => ({ record, error: toTargetError(thrown) }));
        const error = new RumeurError('RECORD_REJECTED', `the target bucket rejects the record: ${message}`, {
          hint: hint ?? 'correct the value or the transform, then run `connector retry`',
        });
        return some.map((record) => ({ record, error }));
      }
    };
    return apply(records);
  }

  async *scan(): AsyncIterable<RecordKey[]> {
    this.#applyBarrier();
    const { db, session } = this.#state;
    const { bucket, keyPrefix } = this.#options;
    const range = { bucket, prefix: keyPrefix, limit: this.maxBatchRecords, signal: session.signal };
    for (let after: string | undefined; ;) {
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
    this.#applyBarrier();
    const entries = await Promise.all(records.map((record) => this.#readOwn(record))).catch(throwTargetError);
    return records.flatMap((record, i) => {
      const entry = entries[i];
      return isSameState(entry, record) ? [] : [{ record, isMissing: !entry }];
    });
  }

  async close(): Promise<void> {
    await this.#client?.close();
  }

  get #state(): OpenTarget {
    assert(this.#opened !== undefined, 'the sink is open');
    return this.#opened;
  }

  #applyBarrier(): void {
    const state = this.#state;
    if (state.barrier) state.db = state.barrier.applyTo(state.db);
  }

  #toKey({ bucket, key }: RecordKey): string {
    return `${this.#options.keyPrefix}${this.#state.session.hasSeveralBuckets ? `${bucket}/` : ''}${key}`;
  }

  /** Reads do not call the writer's `toKey`, because `verify` would then miss a bug in it. */
  #getReadPrefix(bucket: string): string {
    const { keyPrefix } = this.#options;
    return this.#state.session.hasSeveralBuckets ? `${keyPrefix}${bucket}/` : keyPrefix;
  }

  /** Returns the source bucket of a value that this connector has written. */
  #findSourceBucket({ tags }: KeyValue): string | undefined {
    const last = parsePath(tags).at(-1);
    return last?.connector === this.#state.session.connector ? last.bucket : undefined;
  }

  /** Returns the target's entry for a record, if this connector has written it. */
  async #readOwn(record: RecordKey): Promise<KeyValue<string> | undefined> {
    const { db, session, consistency } = this.#state;
    const options = { consistency, signal: session.signal };
    try {
      const key = this.#getReadPrefix(record.bucket) + record.key;
      const entry = await openStoredText(db, this.#options.bucket).entry(key, options);
      return entry && this.#findSourceBucket(entry) === record.bucket ? entry : undefined;
    } catch (thrown) {
      if (toRumeurError(thrown).code === 'KEY_TOO_LONG') return undefined;
      throw thrown;
    }
  }

  /** Returns the tags for the target. @throws `CONNECTOR_LOOP` */
  #extendPath({ bucket, key, tags }: SinkRecord, holder = 'unknown'): string[] {
    const { session, holders } = this.#state;
    const path = [...parsePath(tags), { connector: session.connector, bucket, holder }];
    const isLoop = path.some((hop) => hop.bucket === this.#options.bucket && holders.includes(hop.holder));
    if (!isLoop && path.length <= MAX_HOPS) {
      return path.map((hop, i) => `via:${i}:${hop.connector}:${hop.bucket}:${hop.holder}`);
    }
    const problem = isLoop ? 'would return to a bucket that it came from' : `would exceed ${MAX_HOPS} hops`;
    const route = `${path.map((hop) => `${hop.bucket} -(${hop.connector})-> `).join('')}${this.#options.bucket}`;
    throw new RumeurError('CONNECTOR_LOOP', `the key ${JSON.stringify(key)} ${problem}: ${route}`, {
      hint: 'remove one of these connectors, or exclude the copied keys from its source with a prefix',
    });
  }
}

async function loadFingerprintTrust(fingerprint: string): Promise<{ readonly agent: object }> {
  const { trustFingerprint } = await import('../../security/server-verification/trust-fingerprint.js');
  return trustFingerprint(fingerprint);
}

async function connectTarget(
  { endpoints, tokenFile, caFile, fingerprint }: RumeurSinkOptions,
  { readSecret }: SinkSession,
): Promise<Database | undefined> {
  if (endpoints === undefined) return undefined;
  const { connect } = await import('../../client/connect.js');
  const token = tokenFile === undefined ? undefined : await readSecret(tokenFile);
  const ca = caFile === undefined ? undefined : { ca: await readPem(caFile) };
  const tls = fingerprint === undefined ? ca : await loadFingerprintTrust(fingerprint);
  // The runner retries by itself, and must be able to stop between two attempts.
  return connect({ endpoints, token, tls, waitForReady: false });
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

function suggestFix({ code, message, hint }: RumeurError): string {
  if (code === 'UNSUPPORTED_BY_POLICY') return 'use a target bucket with the policy lww or leader';
  if (code === 'PEER_REFUSED' && message.includes('certificate')) {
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

const parsePath = (tags: readonly string[] = []): { connector: string; bucket: string; holder: string }[] =>
  tags
    .map((tag) => HOP_TAG.exec(tag))
    .filter((match) => match !== null)
    .sort((a, b) => Number(a[1]) - Number(b[1]))
    .map(([, , connector = '', bucket = '', holder = '']) => ({ connector, bucket, holder }));

function isSameState(entry: KeyValue<string> | undefined, { value, json, expiresAt }: SinkRecord): boolean {
  if (!entry) return value === undefined;
  if (entry.expiresAt !== expiresAt) return false;
  if (!isByteArray(value)) return entry.value === json;
  return isStoredBytes(entry.value) && Buffer.compare(bytesFromJson(entry.value), value) === 0;
}
