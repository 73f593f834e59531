/**
 * Restores a backup into a running cluster. Call `verify`, then `write`, and finally `close`.
 *
 * `verify` reads the whole backup and writes nothing. `write` reads it again and sends the entries, which the
 * peer compares with its store. A backup is not in key order, so `replace` deletes in a last phase: it sends
 * the sorted keys of the backup, and the peer deletes the keys between them.
 */
import { readBackup } from '../../src/backup/format/read-backup.ts';
import type { BackupBucket } from '../../src/backup/format/header.ts';
import { compareUtf8 } from '../../src/model/base/compare-utf8.ts';
import { RumeurError, toRumeurError } from '../../src/model/base/errors.ts';
import { MAX_KEY_BYTES } from '../../src/model/base/ids.ts';
import { type Cell, getCellKey } from '../../src/model/cell.ts';
import { isInternalRecordKey } from '../../src/model/idempotency-record-keys.ts';
import { withoutShadowed } from '../../src/model/renewals-and-invalidations.ts';
import type { Policy } from '../../src/model/policies/policy.ts';
import { getPolicy } from '../../src/model/policies/get-policy.ts';
import { filterVisible, hasValue } from '../../src/model/ttl.ts';
import { MAX_VALUE_BYTES } from '../../src/protocol/limits.ts';
import { maxMessageBytes } from '../../src/server/socketio/limits.ts';
import {
  addOutcome,
  addOutcomes,
  type RestoreEntry,
  type RestoreLimits,
  type RestoreOutcome,
  type RestoreReport,
} from '../../src/contract/types/restore.ts';
import { parseKeyEntries, toRestoreEntries } from '../../src/services/restore/restore-entries.ts';
import { TransferProgress } from '../import-export/progress.ts';
import { BulkLoader, type BulkWriter } from '../bulk-load/bulk-loader.ts';
import { CallPipeline } from '../bulk-load/call-pipeline.ts';
import { mayExceedBytes, mayExceedValueLimits } from '../bulk-load/size-bounds.ts';
import { KeptKeys, type KeptRange } from './kept-keys.ts';
import type { RestorePlan } from './restore-plan.ts';

/** One call is one commit, which delays the peer's other clients. It should take about a millisecond. */
const MAX_CALL_ENTRIES = 200;
const MAX_CALL_BYTES = 128 * 2 ** 10;
/** The largest JSON text of one total of a counter. */
const TOTAL_BYTES = 90;

/** A key with all its siblings, which must be written atomically. */
interface RestoreRecord {
  readonly key: string;
  readonly entries: readonly RestoreEntry[];
}

interface SkippedKey {
  readonly key: string;
  readonly reason: RestoreOutcome;
}

/** The selected keys of one chunk of the backup. */
interface SelectedKeys {
  /** The stored name in the backup. */
  readonly source: string;
  readonly bucket: string;
  readonly policy: Policy;
  readonly records: readonly RestoreRecord[];
  readonly skipped: readonly SkippedKey[];
}

export class RestoreJob {
  /** The outcomes so far, by bucket. */
  readonly reports = new Map<string, RestoreReport>();
  readonly #plan: RestorePlan;
  readonly #pipeline: CallPipeline;
  readonly #keptKeys: KeptKeys;

  constructor(plan: RestorePlan) {
    this.#plan = plan;
    this.#pipeline = new CallPipeline({
      maxCalls: 16,
      retryTimeoutMs: plan.timeoutMs,
      comparesWithStore: true,
    });
    this.#keptKeys = new KeptKeys(plan.buckets);
    for (const bucket of plan.buckets.keys()) this.reports.set(bucket, {});
  }

  /** @throws RumeurError `BACKUP_INVALID`, or the error for a key that the peer would reject */
  async verify(): Promise<void> {
    for await (const { bucket, policy, records, skipped } of this.#read('verify')) {
      for (const record of records) this.#checkLimits(bucket, policy, record);
      for (const { key, reason } of skipped) addOutcome(this.#getReport(bucket), reason, [key]);
      if (!this.#plan.replace) continue;
      const oversized = skipped.filter(({ reason }) => reason === 'oversized');
      this.#keptKeys.add(bucket, policy, [...records, ...oversized]);
    }
  }

  #checkLimits(bucket: string, policy: Policy, { key, entries }: RestoreRecord): void {
    const { limits } = this.#plan.peer;
    const firstValue = entries[0]?.value ?? '';
    const isPlainValue = entries.length === 1 && !policy.aggregate;
    const isShort = !mayExceedBytes(key, MAX_KEY_BYTES) && !mayExceedValueLimits(firstValue, limits);
    // The reader has already validated the syntax.
    if (isPlainValue && isShort) return;
    try {
      parseKeyEntries(policy, limits, entries);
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
    for await (const selected of this.#read(dryRun ? 'compare' : 'restore')) {
      const loader = new BulkLoader(this.#pipeline, this.#createWriter(selected));
      await loader.add(selected.records);
      await loader.flush();
    }
    await this.#pipeline.drain();
    if (replace) await this.#prune();
  }

  #createWriter({ source, bucket }: SelectedKeys): BulkWriter<RestoreRecord> {
    const { client, prefix, replace, dryRun } = this.#plan;
    return {
      maxBatchValues: MAX_CALL_ENTRIES,
      maxBatchBytes: MAX_CALL_BYTES,
      countValues: ({ entries }) => entries.length,
      estimateBytes,
      write: async (records) => {
        const entries = records.flatMap((record) => record.entries);
        const { value: result } = await client.call('restore', entries, {
          bucket,
          prefix,
          source,
          replace,
          dryRun,
        });
        addOutcomes(this.#getReport(bucket), result.outcomes);
      },
    };
  }

  async #prune(): Promise<void> {
    const progress = new TransferProgress({ label: 'prune', total: this.#keptKeys.count });
    let finishedKeys = 0;
    const showProgress = (): void => progress.update(finishedKeys, finishedKeys);
    try {
      for (const range of this.#keptKeys.ranges(MAX_CALL_ENTRIES)) {
        await this.#pipeline.add(0, async () => {
          await this.#pruneRange(range, showProgress);
          finishedKeys += range.keys.length;
        });
      }
      await this.#pipeline.drain();
    } finally {
      progress.end();
    }
  }

  /** One call visits a limited number of stored keys, and returns the key after which to continue. */
  async #pruneRange(range: KeptRange, onReply: () => void): Promise<void> {
    const { client, prefix, dryRun } = this.#plan;
    const { bucket, shard, through } = range;
    let { after } = range;
    do {
      const kept = range.keys.filter((key) => compareUtf8(key, after ?? '') > 0);
      const options = { bucket, prefix, dryRun, shard, after, through, all: true };
      const { value: result } = await this.#pipeline.withRetries(() => client.call('prune', kept, options));
      addOutcomes(this.#getReport(bucket), result.outcomes);
      after = result.after;
      onReply();
    } while (after !== undefined);
  }

  #getReport(bucket: string): RestoreReport {
    return this.reports.getOrInsertComputed(bucket, () => ({}));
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
        count += cells.length;
        progress.update(position, count);
      }
    } finally {
      progress.end();
    }
  }

  #select(bucket: string, source: BackupBucket, cells: readonly Cell[]): SelectedKeys {
    const policy = getPolicy(source.policy);
    const { prefix = '', peer } = this.#plan;
    const records: RestoreRecord[] = [];
    const skipped: SkippedKey[] = [];
    const now = (): number => peer.now;
    for (const cell of cells) {
      const key = getCellKey(cell);
      const isReserved = key < policy.firstKey || isInternalRecordKey(key);
      if (isReserved || !key.startsWith(prefix)) continue;
      const resolved = policy.resolve(withoutShadowed(cell));
      const visible = filterVisible(resolved, now);
      const ephemeralOwner = visible[0]?.meta?.owner;
      const entries = this.#toEntries(policy, visible, cell);
      if (ephemeralOwner) skipped.push({ key, reason: 'ephemeral' });
      else if (isOversized(policy, peer.limits, entries)) skipped.push({ key, reason: 'oversized' });
      else if (entries.length > 0) records.push({ key, entries });
      else if (resolved.some(hasValue)) skipped.push({ key, reason: 'expired' });
    }
    return { source: source.name, bucket, policy, records, skipped };
  }

  #toEntries(policy: Policy, visible: Cell, cell: Cell): RestoreEntry[] {
    const entries = toRestoreEntries(policy, visible, cell);
    if (this.#plan.mayMeetOrigin || !policy.aggregate) return entries;
    return entries.map((entry) => ({ ...entry, totals: [] }));
  }

  close(): void {
    this.#keptKeys.close();
  }
}

/**
 * Whether a counter, a record or the siblings of a key exceed what one request can write. Each peer enforces the limits
 * only on its own writes, so concurrent writes can cause this. Such a key must not stop the whole restore.
 */
function isOversized(policy: Policy, limits: RestoreLimits, entries: readonly RestoreEntry[]): boolean {
  if (policy.mergesFields) return entries.some(({ value }) => Buffer.byteLength(value) > limits.valueBytes);
  if (!policy.aggregate && entries.length <= 1) return false;
  if (policy.aggregate && entries.some(({ value }) => !Number.isSafeInteger(Number(value)))) return true;
  if (entries.length > limits.siblings) return true;
  const maxBytes = Math.min(maxMessageBytes(limits) - MAX_CALL_BYTES, MAX_VALUE_BYTES);
  return Buffer.byteLength(JSON.stringify(entries)) > maxBytes;
}

function estimateBytes({ entries }: RestoreRecord): number {
  let bytes = 0;
  for (const { key, value, tags, totals } of entries) {
    bytes += key.length + value.length;
    if (tags) bytes += tags.join().length;
    if (totals) bytes += totals.length * TOTAL_BYTES;
  }
  return bytes;
}
