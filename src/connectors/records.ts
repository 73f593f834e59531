/** Converts the state of source keys to the records that a sink receives. */
import { hash, randomUUID } from 'node:crypto';
import { waitAtMost, whenAborted } from '../plumbing/async/abort.ts';
import type { Database } from '../contract/database.ts';
import { createBucketFilter } from '../model/base/wildcard-pattern.ts';
import { RumeurError, toRumeurError } from '../model/base/errors.ts';
import { toUserName } from '../model/placement/stored-names.ts';
import type {
  ConnectorTransform,
  ParsedConnector,
  SourceRecord,
  TransformedRecord,
} from '../contract/connectors/definition.ts';
import { decodeExact, encodeExact, openStoredText, toRecordContent } from './exact-values.ts';
import type { RecordKey, SinkRecord } from '../contract/connectors/sink.ts';

const MAX_CONCURRENT_READS = 64;
const RESULT_HINT = 'make it return { value } or nothing';
const TIMEOUT_HINT = 'correct the transform or raise "transformTimeoutMs"';

/** The state of a key at the source. It has no `value` if the key does not exist. */
export interface SourceState extends Omit<SourceRecord, 'value'> {
  /** The stored text. */
  readonly value?: string | undefined;
  readonly tags?: readonly string[] | undefined;
  readonly ephemeral?: true | undefined;
  /** Why the key cannot be delivered. */
  readonly error?: Error;
}

/** A record for the sink, or a dead letter if it has an `error`. */
export type PreparedRecord = SinkRecord & { readonly error?: Error };

export const toKeyText = ({ bucket, key }: RecordKey): string => `${bucket}/${key}`;

export async function listSourceBuckets(
  db: Database,
  pattern: string,
  signal?: AbortSignal,
): Promise<string[]> {
  if (!pattern.includes('*')) return [pattern];
  const buckets = await db.buckets({ signal });
  const names = Object.keys(buckets).map(toUserName);
  return names.filter(createBucketFilter(pattern));
}

/** The positions up to which the feeds have delivered. */
export interface DeliveredCursors {
  readonly prefix: string;
  readonly positions: ReadonlyMap<string, { readonly cursor?: string | undefined }>;
}

/**
 * Reads the current state of keys. An unknown bucket has no keys, unless it has a cursor in `delivered`.
 * @throws `CATCHING_UP` or `BUCKET_UNKNOWN` if the read reaches a peer that is behind that cursor
 */
export async function readStates(
  db: Database,
  keys: readonly RecordKey[],
  delivered?: DeliveredCursors,
): Promise<SourceState[]> {
  const read = async ({ bucket, key }: RecordKey): Promise<SourceState> => {
    const absent = { bucket, key, version: '', timestamp: '' };
    const since = delivered?.positions.get(bucket)?.cursor;
    try {
      const entry = await openStoredText(db, bucket).entry(key, { since, prefix: delivered?.prefix });
      return { ...absent, ...entry };
    } catch (thrown) {
      const error = toRumeurError(thrown);
      if (error.code === 'TOO_LARGE') return { ...absent, error };
      if (error.code === 'BUCKET_UNKNOWN' && since === undefined) return absent;
      if (error.code === 'KEY_INVALID') return absent;
      throw error;
    }
  };
  const states: SourceState[] = [];
  for (let i = 0; i < keys.length; i += MAX_CONCURRENT_READS) {
    const group = keys.slice(i, i + MAX_CONCURRENT_READS);
    const groupStates = await Promise.all(group.map(read));
    states.push(...groupStates);
  }
  return states;
}

export class RecordBuilder {
  readonly #connector: ParsedConnector;
  readonly #transform: ConnectorTransform | undefined;
  readonly #hasIds: boolean;
  readonly #signal: AbortSignal;

  constructor(
    connector: ParsedConnector,
    transform: ConnectorTransform | undefined,
    { hasIds }: { readonly hasIds: boolean },
    signal: AbortSignal = new AbortController().signal,
  ) {
    this.#connector = connector;
    this.#transform = transform;
    this.#hasIds = hasIds;
    this.#signal = signal;
  }

  /** Rejects only if the signal is aborted. @param findCopy returns the id of a bucket's latest full copy */
  async build(
    originals: readonly SourceState[],
    findCopy?: (bucket: string) => string | undefined,
  ): Promise<PreparedRecord[]> {
    const states = this.#transform ? await this.#transformAll(this.#transform, originals) : originals;
    return states.map((state, i) => {
      const { bucket, key, value, version, expiresAt, tags, error } = state;
      const isEphemeral = originals[i]?.ephemeral ?? false;
      const id = this.#hasIds ? computeRecordId(state, findCopy?.(bucket), isEphemeral) : '';
      const record = { id, bucket, key, version, expiresAt, tags, ...readContent(value) };
      return error ? { ...record, error } : record;
    });
  }

  /** Runs the transform on all states concurrently, so that one timer limits all calls. */
  async #transformAll(transform: ConnectorTransform, states: readonly SourceState[]): Promise<SourceState[]> {
    const { transformTimeoutMs } = this.#connector;
    const results = new Array<SourceState | undefined>(states.length);
    this.#signal.throwIfAborted();
    const calls = states.map(async (state, i) => {
      results[i] = await applyTransform(transform, state);
    });
    const aborted = Promise.withResolvers<undefined>();
    const cancel = whenAborted(this.#signal, () => aborted.resolve(undefined));
    const finishedOrAborted = Promise.race([Promise.allSettled(calls), aborted.promise]);
    await waitAtMost(finishedOrAborted, transformTimeoutMs);
    cancel();
    this.#signal.throwIfAborted();
    return states.map(
      (state, i) =>
        results[i] ?? failTransform(state, `did not finish within ${transformTimeoutMs} ms`, TIMEOUT_HINT),
    );
  }
}

/** @param copy the id of the bucket's latest full copy */
function computeRecordId(state: SourceState, copy: string | undefined, isEphemeral: boolean): string {
  const { bucket, key, value = '', version, timestamp, expiresAt } = state;
  // The version alone does not identify a state: an expiry, a renewal or a merged counter can repeat it.
  const parts = [copy, bucket, key, version, timestamp, expiresAt];
  // An ephemeral key can disappear and return with one version. A receiver must not drop that as a repeat.
  if (isEphemeral) parts.push(randomUUID());
  // A key that was read as missing has no version, so its deletes would otherwise all share one id.
  if (version === '') parts.push(randomUUID());
  return hash('sha256', JSON.stringify(parts) + value, 'base64url');
}

/** Whether `text` differs from the stored text only because it was parsed and encoded again. */
const isRespelling = (text: string, stored: string): boolean =>
  text !== stored && text === encodeExact(decodeExact(stored));

function readContent(stored: string | undefined): Pick<PreparedRecord, 'value' | 'json' | 'error'> {
  try {
    return toRecordContent(stored);
  } catch (cause) {
    const hint = 'set or delete the key';
    const error = new RumeurError('VALUE_INVALID', 'the stored value cannot be parsed', { hint, cause });
    return { value: undefined, error };
  }
}

async function applyTransform(transform: ConnectorTransform, state: SourceState): Promise<SourceState> {
  const { bucket, key, value: stored, version, timestamp, writtenAt, expiresAt, tags } = state;
  if (stored === undefined) return state;
  try {
    const value = decodeExact(stored);
    const result: unknown = await transform({ bucket, key, value, version, timestamp, writtenAt, expiresAt });
    if (result === undefined || result === null) return { bucket, key, version, timestamp, tags };
    const record = { bucket, key, expiresAt, ...(result as Partial<TransformedRecord>) };
    if (record.value === undefined) return failTransform(state, 'returned no field "value"', RESULT_HINT);
    if (record.bucket !== bucket || record.key !== key) {
      return failTransform(state, 'changed the bucket or the key', RESULT_HINT);
    }
    if (!Number.isSafeInteger(record.expiresAt ?? 0)) {
      return failTransform(state, 'returned an "expiresAt" that is not an integer');
    }
    // A value that is not JSON would otherwise fail the whole batch in the sink.
    let text = encodeExact(record.value);
    // A filter returns the value unchanged, which then keeps its spelling, such as 1.10.
    if (record.value === value && isRespelling(text, stored)) text = stored;
    // A transform in JavaScript may return `null`.
    const deadline = typeof record.expiresAt === 'number' ? record.expiresAt : undefined;
    return { bucket, key, value: text, version, timestamp, expiresAt: deadline, tags };
  } catch (thrown) {
    return failTransform(state, `failed: ${toRumeurError(thrown).message}`);
  }
}

const failTransform = (state: SourceState, problem: string, fix = 'correct the transform'): SourceState => ({
  ...state,
  error: new RumeurError('RECORD_REJECTED', `the transform ${problem}`, {
    hint: `${fix}, restart the runner, then run "connector retry"`,
  }),
});
