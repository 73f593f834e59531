import { isDeepStrictEqual } from 'node:util';
import type { Connection } from '../../src/client/connection.ts';
import {
  addOutcome,
  addOutcomes,
  type RestoreEntry,
  type RestoreOutcome,
  type RestoreReport,
} from '../../src/contract/types/restore.ts';
import { RumeurError, toRumeurError } from '../../src/model/base/errors.ts';
import { bytesToJson } from '../../src/model/base/stored-value.ts';
import type { BulkWriter } from '../bulk-load/bulk-loader.ts';
import { EMPTY_CONTEXT, parseCounter } from './import-writer.ts';
import type { ImportRecord } from './record-format.ts';

/** A record with the concurrent values that follow it in the file. */
export interface WholeKey extends ImportRecord {
  readonly siblings?: readonly ImportRecord[];
}

/**
 * Writes only the keys that have no value. The peer compares and writes atomically, as for `restore`. The
 * caller must pass each key once.
 */
export class MissingKeyWriter implements BulkWriter<WholeKey> {
  readonly maxBatchValues = 1000;
  readonly maxBatchBytes = 256 * 1024;
  readonly #client: Connection;
  readonly #bucket: string;
  readonly #policy: string;
  readonly #report: RestoreReport;

  /** @param report receives the outcome of each key */
  constructor(client: Connection, bucket: string, policy: string, report: RestoreReport) {
    this.#client = client;
    this.#bucket = bucket;
    this.#policy = policy;
    this.#report = report;
  }

  countValues({ siblings }: WholeKey): number {
    return 1 + (siblings?.length ?? 0);
  }

  estimateBytes({ key, value, tags, siblings = [] }: WholeKey): number {
    const ownBytes = key.length + value.length + (tags?.join().length ?? 0);
    return siblings.reduce((sum, sibling) => sum + this.estimateBytes(sibling), ownBytes);
  }

  async write(records: readonly WholeKey[]): Promise<void> {
    const [first] = records;
    // A record beyond the size of a batch is alone in its batch.
    if (first?.siblings && this.estimateBytes(first) > this.maxBatchBytes) {
      addOutcome(this.#report, await this.#writeInTurn(first), [first.key]);
      return;
    }
    addOutcomes(this.#report, await this.#writeWithinGrants(records));
  }

  /** The token needs one grant for the common prefix of a call, but the keys may belong to several grants. */
  async #writeWithinGrants(records: readonly WholeKey[]): Promise<RestoreReport> {
    try {
      return await this.#restore(records.flatMap((record) => [record, ...(record.siblings ?? [])]));
    } catch (cause) {
      const { code, message } = toRumeurError(cause);
      // An anonymous caller whose grants do not suffice is asked for a token.
      if (code !== 'FORBIDDEN' && code !== 'UNAUTHENTICATED') throw cause;
      if (records.length === 1) {
        const hint =
          'to keep existing values, the token needs read,write on a prefix; to overwrite them, pass --mode replace';
        throw new RumeurError(code, message, { hint, cause });
      }
    }
    const sorted = records.toSorted((a, b) => (a.key < b.key ? -1 : 1));
    const half = Math.ceil(sorted.length / 2);
    const report = await this.#writeWithinGrants(sorted.slice(0, half));
    addOutcomes(report, await this.#writeWithinGrants(sorted.slice(half)));
    return report;
  }

  /** Writes siblings that may not fit into one message. Their context replaces no concurrent write. */
  async #writeInTurn({ key, value, siblings = [] }: WholeKey): Promise<RestoreOutcome> {
    const options = { bucket: this.#bucket, raw: true } as const;
    const wanted = [value, ...siblings.map((sibling) => sibling.value)];
    const { value: current } = await this.#client.call('get', key, { ...options, siblings: true });
    if (current.length > 0) return isDeepStrictEqual(current, wanted) ? 'unchanged' : 'exists';
    for (const text of wanted) {
      await this.#client.call('set', key, text, { ...options, context: EMPTY_CONTEXT });
    }
    return 'created';
  }

  async #restore(records: readonly ImportRecord[]): Promise<RestoreReport> {
    const entries = records.map((record) => this.#toEntry(record));
    const options = { bucket: this.#bucket, prefix: findCommonPrefix(records), imported: true };
    const { value } = await this.#client.call('restore', entries, options);
    return value.outcomes;
  }

  #toEntry({ key, value, expiresAt, tags }: ImportRecord): RestoreEntry {
    if (this.#policy === 'counter') return { key, value: String(parseCounter(value)), expiresAt };
    return { key, value: typeof value === 'string' ? value : bytesToJson(value), expiresAt, tags };
  }
}

function findCommonPrefix(records: readonly ImportRecord[]): string {
  let prefix = records[0]?.key ?? '';
  for (const { key } of records) {
    while (!key.startsWith(prefix) || !prefix.isWellFormed()) prefix = prefix.slice(0, -1);
  }
  return prefix;
}
