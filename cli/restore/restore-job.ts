/**
 * Restores a backup into a running cluster. Call `verify`, then `write`, and finally `close`.
 *
 * `verify` reads the whole backup and writes nothing. `write` reads it again and sends the entries, which the
 * peer compares with its store. A backup is not in key order, so `replace` deletes in a last phase: it sends
 * the sorted keys of the backup, and the peer deletes the keys between them.
 */
import { readBackup } from '../../src/backup/format/read-backup.js';
import type { BackupBucket, BackupHeader } from '../../src/backup/format/header.js';
import type { Source } from '../../src/backup/targets/locations.js';
import type { Connection } from '../../src/client/connection.js';
import { compareUtf8 } from '../../src/model/base/bytes.js';
import { RumeurError, toRumeurError } from '../../src/model/base/errors.js';
import { type Cell, getCellKey } from '../../src/model/cell.js';
import { isInternalRecordKey } from '../../src/model/idempotency-record-keys.js';
import { findShard } from '../../src/model/base/find-shard.js';
import type { Policy } from '../../src/model/policies/policy.js';
import { getPolicy } from '../../src/model/policies/registry.js';
import { splitMemberKey } from '../../src/model/policies/set.js';
import { withoutShadowed } from '../../src/model/renewals-and-invalidations.js';
import { filterVisible, hasValue } from '../../src/model/ttl.js';
import { MAX_VALUE_BYTES } from '../../src/protocol/limits.js';
import { maxMessageBytes } from '../../src/server/socketio/limits.js';
import {
  addOutcome,
  addOutcomes,
  type RestoreEntry,
  type RestoreOutcome,
  type RestoreReport,
} from '../../src/services/restore/restore-types.js';
import { parseKeyEntries, toRestoreEntries } from '../../src/services/restore/restore-entries.js';
import type { RestoreCheck, RestoreResult } from '../../src/services/restore/restore-service.js';
import { TransferProgress } from '../import-export/progress.js';
import { CallPipeline, callWithRetries } from './call-pipeline.js';
import { KeySorter } from './key-sorter.js';

/** One call is one commit, which delays the peer's other clients. It should take about a millisecond. */
const MAX_CALL_ENTRIES = 200;
const MAX_CALL_BYTES = 128 * 2 ** 10;
/** The largest JSON text of one total of a counter. */
const TOTAL_BYTES = 90;

export interface RestorePlan {
  readonly client: Connection;
  readonly source: Source;
  readonly header: BackupHeader;
  readonly peer: RestoreCheck;
  /** Maps each selected stored bucket of the backup to one of `buckets`, which are buckets of the cluster. */
  readonly targets: ReadonlyMap<string, string>;
  readonly buckets: ReadonlyMap<string, RestoreCheck>;
  readonly prefix: string | undefined;
  readonly replace: boolean;
  readonly dryRun: boolean;
  readonly timeoutMs: number;
}

/** The selected keys of one chunk of the backup. */
interface SelectedKeys {
  /** The stored name in the backup. */
  readonly source: string;
  readonly bucket: string;
  readonly policy: Policy;
  /** The entries of each key that can be restored. */
  readonly keys: readonly (readonly [RestoreEntry, ...RestoreEntry[]])[];
  readonly skipped: readonly (readonly [reason: RestoreOutcome, key: string])[];
}

export class RestoreJob {
  /** The outcomes so far, by bucket. */
  readonly reports: ReadonlyMap<string, RestoreReport>;
  readonly #plan: RestorePlan;
  readonly #pipeline = new CallPipeline();
  /** The keys that `replace` must keep. Each is prefixed with its index in `#shards`, as one character. */
  readonly #sorter = new KeySorter();
  /** The shards of all buckets. An unsharded bucket counts as one shard without a number. */
  readonly #shards: readonly { readonly bucket: string; readonly shard: number | undefined }[];
  #keyCount = 0;

  constructor(plan: RestorePlan) {
    this.#plan = plan;
    this.reports = new Map(Array.from(plan.buckets.keys(), (name) => [name, {}]));
    this.#shards = [...plan.buckets].flatMap(([bucket, { shards }]) =>
      Array.from({ length: shards ?? 1 }, (_, shard) => ({ bucket, shard: shards && shard })),
    );
  }

  /** @throws RumeurError `BACKUP_INVALID`, or the error for a key that the peer would reject */
  async verify(): Promise<void> {
    const { buckets, replace } = this.#plan;
    for await (const { bucket, policy, keys, skipped } of this.#read('verify')) {
      const first = this.#shards.findIndex((one) => one.bucket === bucket);
      const shards = buckets.get(bucket)?.shards ?? 1;
      for (const entries of keys) {
        this.#checkLimits(bucket, policy, entries);
        if (!replace) continue;
        const [{ key }] = entries;
        const shard = findShard(policy.features.has('sets') ? splitMemberKey(key).key : key, shards);
        this.#sorter.add(String.fromCharCode(first + shard) + key);
      }
      for (const [reason, key] of skipped) addOutcome(this.reports.get(bucket) ?? {}, reason, [key]);
      this.#keyCount += keys.length;
    }
  }

  #checkLimits(bucket: string, policy: Policy, entries: SelectedKeys['keys'][number]): void {
    const { limits } = this.#plan.peer;
    const [{ key, value }] = entries;
    // The reader has validated the syntax, so a short entry cannot exceed a limit. One UTF-16 code unit takes
    // at most 3 bytes in UTF-8.
    const isShort =
      3 * key.length <= limits.keyBytes && value.length <= Math.min(limits.valueBytes / 3, limits.valueDepth);
    if (isShort && entries.length === 1 && !policy.aggregate) return;
    try {
      parseKeyEntries(policy, limits, entries);
      const max = Math.min(maxMessageBytes(limits) - MAX_CALL_BYTES, MAX_VALUE_BYTES);
      if (entries.length > 1 && Buffer.byteLength(JSON.stringify(entries)) > max) {
        throw new RumeurError('VALUE_TOO_LARGE', `its siblings exceed ${max} bytes in total`);
      }
    } catch (cause) {
      const { code, message } = toRumeurError(cause);
      throw new RumeurError(code, `cannot restore ${JSON.stringify(key)} in '${bucket}': ${message}`, {
        hint: "nothing was written. Raise the peer's limits, or select other keys with --bucket and --prefix",
        cause,
      });
    }
  }

  async write(): Promise<void> {
    const { replace, dryRun } = this.#plan;
    for await (const { source, bucket, keys } of this.#read(dryRun ? 'compare' : 'restore')) {
      for (const { entries, bytes } of splitIntoCalls(keys)) {
        await this.#pipeline.add(bytes, async () => {
          await this.#call('restore', bucket, entries, { replace, source });
        });
      }
    }
    await this.#pipeline.drain();
    if (replace) await this.#prune();
  }

  async #prune(): Promise<void> {
    const progress = new TransferProgress({ label: 'prune', total: this.#keyCount });
    const sorted = this.#sorter.sorted();
    let next = sorted.next().value;
    let done = 0;
    const pruneRange = async (index: number, keys: string[], start?: string, through?: string) => {
      const { bucket = '', shard } = this.#shards[index] ?? {};
      let after = start;
      do {
        const kept = keys.filter((key) => compareUtf8(key, after ?? '') > 0);
        ({ after } = await this.#call('prune', bucket, kept, { shard, after, through, all: true }));
        progress.update(done, done);
      } while (after !== undefined);
      done += keys.length;
    };
    try {
      for (const index of this.#shards.keys()) {
        let through: string | undefined;
        do {
          const keys: string[] = [];
          const after: string | undefined = through;
          for (
            ;
            next?.charCodeAt(0) === index && keys.length < MAX_CALL_ENTRIES;
            next = sorted.next().value
          ) {
            keys.push(next.slice(1));
          }
          // The last range of a shard has no upper bound.
          const end = (through = next?.charCodeAt(0) === index ? keys.at(-1) : undefined);
          await this.#pipeline.add(0, () => pruneRange(index, keys, after, end));
        } while (through !== undefined);
      }
      await this.#pipeline.drain();
    } finally {
      progress.end();
    }
  }

  async #call(event: string, bucket: string, list: readonly unknown[], more: object): Promise<RestoreResult> {
    const { client, prefix, dryRun, timeoutMs } = this.#plan;
    const options = { bucket, prefix, dryRun, ...more };
    const reply = await callWithRetries(timeoutMs, () => client.call(event, list, options));
    const result = reply.value as RestoreResult;
    addOutcomes(this.reports.get(bucket) ?? {}, result.outcomes);
    return result;
  }

  /** Reads the whole backup and shows the progress. Every read selects the same keys. */
  async *#read(label: string): AsyncGenerator<SelectedKeys> {
    const { source, header, targets } = this.#plan;
    let position = 0;
    let count = 0;
    async function* countBytes(): AsyncGenerator<Uint8Array> {
      for await (const part of source.read()) {
        position += part.length;
        yield part;
      }
    }
    const { chunks } = await readBackup(countBytes(), header.id);
    const progress = new TransferProgress({ label, total: source.size });
    try {
      for await (const { bucket, cells } of chunks) {
        const target = targets.get(bucket.name);
        if (target !== undefined) yield this.#select(target, bucket, cells);
        progress.update(position, (count += cells.length));
      }
    } finally {
      progress.end();
    }
  }

  #select(bucket: string, source: BackupBucket, cells: readonly Cell[]): SelectedKeys {
    const policy = getPolicy(source.policy);
    const { prefix = '', peer } = this.#plan;
    const keys: SelectedKeys['keys'][number][] = [];
    const skipped: SelectedKeys['skipped'][number][] = [];
    const now = (): number => peer.now;
    for (const cell of cells) {
      const key = getCellKey(cell);
      if (!key.startsWith(prefix) || key < policy.firstKey || isInternalRecordKey(key)) continue;
      const visible = filterVisible(cell, now);
      if (visible[0]?.meta?.owner) skipped.push(['ephemeral', key]);
      else if (visible.length > 0) keys.push(toRestoreEntries(policy, visible) as [RestoreEntry]);
      else if (withoutShadowed(cell).some(hasValue)) skipped.push(['expired', key]);
    }
    return { source: source.name, bucket, policy, keys, skipped };
  }

  close(): void {
    this.#sorter.close();
  }
}

/** Groups keys into calls. The siblings of a key stay in one call, so that they are written atomically. */
function* splitIntoCalls(keys: SelectedKeys['keys']): Generator<{ entries: RestoreEntry[]; bytes: number }> {
  let call = { entries: new Array<RestoreEntry>(), bytes: 0 };
  for (const entries of keys) {
    let bytes = 0;
    for (const { key, value, tags, totals = [] } of entries) {
      bytes += key.length + value.length + (tags?.join().length ?? 0) + totals.length * TOTAL_BYTES;
    }
    const isFull =
      call.entries.length + entries.length > MAX_CALL_ENTRIES || call.bytes + bytes > MAX_CALL_BYTES;
    if (isFull && call.bytes > 0) {
      yield call;
      call = { entries: [], bytes: 0 };
    }
    call.entries.push(...entries);
    call.bytes += bytes;
  }
  if (call.bytes > 0) yield call;
}
