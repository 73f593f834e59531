import { setImmediate as nextTurn } from 'node:timers/promises';
import type { Config } from '../../config/config.ts';
import { getBucket } from '../../contract/shared-options.ts';
import { compareUtf8 } from '../../model/base/compare-utf8.ts';
import { invalidArgument, RumeurError } from '../../model/base/errors.ts';
import type { BucketName } from '../../model/base/ids.ts';
import { getCellKey } from '../../model/cell.ts';
import type { LeaderOp } from '../../model/consensus/leader-command-types.ts';
import { excludeIdempotencyRecords } from '../../model/idempotency-record-keys.ts';
import type { IndexRange } from '../../model/base/key-range.ts';
import { MAX_RESET_TOTALS } from '../../model/policies/counter.ts';
import type { LocalOp } from '../../model/write-op.ts';
import type { BucketState } from '../../replica/core/bucket-state.ts';
import type { StoreView } from '../../replica/state/store-interface.ts';
import type { KvDependencies } from '../kv/engines/bucket-engine.ts';
import type { KvService } from '../kv/kv-service.ts';
import { applyDefaultTtl } from '../kv/writes/default-ttl.ts';
import { writeInParts } from '../kv/writes/write-in-parts.ts';
import {
  type RestoreCheck,
  type RestoreResult,
  addOutcome,
  type RestoreEntry,
  type RestoreReport,
} from '../../contract/types/restore.ts';
import { createControlBucketError, isControlBucket } from './control-state.ts';
import { planKey } from './plan-key.ts';
import { parseKeyEntries } from './restore-entries.ts';
import { checkSync } from '../cluster/check-sync.ts';
import type { SyncWait } from '../cluster/sync-wait.ts';

/** The number of stored keys that one call of `prune` visits. It keeps the commit short. */
const MAX_SCANNED_KEYS = 256;

interface RestoreOptions {
  readonly bucket?: string;
  readonly prefix?: string;
  /** The exclusive lower bound of the range. */
  readonly after?: string;
  /** The inclusive upper bound of the range. */
  readonly through?: string;
  readonly source?: string;
  readonly replace?: boolean;
  readonly imported?: boolean | undefined;
  readonly dryRun?: boolean;
}

interface Selection extends Pick<RestoreResult, 'after'> {
  /** The entries that each key must have. A key without entries must be deleted. */
  readonly wanted: ReadonlyMap<string, readonly RestoreEntry[]>;
}

interface Submitted {
  readonly result: RestoreResult;
  readonly written: Promise<unknown> | undefined;
}

export interface RestoreDependencies extends Pick<
  KvDependencies,
  'engine' | 'reads' | 'ephemeral' | 'consensus'
> {
  readonly kv: KvService;
  readonly config: Config;
}

/**
 * Applies parts of a backup as new writes. Each call compares its entries with the store and commits the
 * difference, so the peer keeps no state about a restore, and the caller can repeat any call.
 */
export class RestoreService {
  readonly #peer: RestoreDependencies;
  /** The last call of each bucket. It resolves when that call has submitted its writes. */
  readonly #lastCalls = new Map<string, Promise<unknown>>();

  constructor(dependencies: RestoreDependencies) {
    this.#peer = dependencies;
  }

  /** @throws RumeurError `BUCKET_UNKNOWN`; `ARGUMENT_INVALID` for the state of connectors */
  async check(name: string, wait: SyncWait | undefined): Promise<RestoreCheck> {
    const { engine, config } = this.#peer;
    const { valueBytes, valueDepth, siblings } = config.limits;
    const { policy, name: stored } = this.#getTarget(name);
    const isCaughtUp = wait && (await this.#catchUp(stored, wait));
    return {
      cluster: config.cluster.name,
      policy: policy.name,
      limits: { valueBytes, valueDepth, siblings },
      now: engine.now(),
      ...(isCaughtUp !== undefined && { isCaughtUp }),
      unreachable: this.#countUnreachableHolders(stored),
    };
  }

  async #catchUp(bucket: BucketName, wait: SyncWait): Promise<boolean> {
    const { engine } = this.#peer;
    const scope = this.#hasUnlinkedHolder(bucket) ? 'cluster' : 'neighbours';
    const { inSync } = await checkSync(engine, { direction: 'incoming', scope }, wait);
    // This error makes the router try another holder.
    if (engine.placement.getCopyState(bucket) !== 'serving') {
      throw new RumeurError('BUCKET_UNAVAILABLE', 'the bucket has moved');
    }
    return inSync;
  }

  /** The few holders of a shard are usually neighbours, which saves a query to all peers for each shard. */
  #hasUnlinkedHolder(bucket: BucketName): boolean {
    const { inspector, placement } = this.#peer.engine;
    if (!inspector.isPartialView) return false;
    if (!placement.isPlaced(bucket)) return true;
    const unlinked = inspector.knownPeers().filter(({ state }) => state === 'alive');
    return placement.listCopies(bucket).some(({ peer }) => unlinked.some(({ id }) => id === peer));
  }

  #countUnreachableHolders(bucket: BucketName): number {
    const { inspector, placement } = this.#peer.engine;
    const compared = inspector.isPartialView ? ['connected', 'alive'] : ['connected'];
    const unreachable = inspector.peers('direct').filter(({ state }) => !compared.includes(state));
    // Every peer holds a bucket that is not placed.
    if (!placement.isPlaced(bucket)) return unreachable.length;
    const holders = new Set(placement.listCopies(bucket).map(({ peer }) => peer));
    return unreachable.filter(({ id }) => id !== null && holders.has(id)).length;
  }

  /**
   * Writes the entries that differ from the store, and resolves when the writes are durable.
   * @throws RumeurError `ARGUMENT_INVALID` for a key without the prefix; `PRECONDITION_FAILED` if another
   *   client has written a key since the comparison, in which case the caller should repeat the call;
   *   `INVALID_STATE` if this peer lacks too many of the totals of a counter
   */
  restore(entries: readonly RestoreEntry[], options: RestoreOptions): Promise<RestoreResult> {
    const bucket = this.#getTarget(getBucket(options));
    return this.#apply(bucket, options, () => {
      const wanted = new Map<string, RestoreEntry[]>();
      // In another bucket, the versions of the backup name other writes.
      const isSameBucket = options.source === bucket.name;
      const usable = isSameBucket ? entries : entries.map((entry) => ({ ...entry, totals: [] }));
      for (const entry of usable) wanted.getOrInsertComputed(entry.key, () => []).push(entry);
      for (const [key, group] of wanted) {
        // The authorizer has checked only the prefix.
        const hasPrefix = key.startsWith(options.prefix ?? '');
        const isReserved = key < bucket.policy.firstKey;
        if (!hasPrefix || isReserved) {
          throw invalidArgument('each key must start with the prefix, and must not be reserved');
        }
        wanted.set(key, parseKeyEntries(bucket.policy, this.#peer.config.limits, group));
      }
      return { wanted };
    });
  }

  /** Deletes the keys at the start of a range that are not in `keep`. */
  async prune(keep: readonly string[], options: RestoreOptions): Promise<RestoreResult> {
    const { prefix = '', after = '', through } = options;
    const bucket = this.#getTarget(getBucket(options));
    const range = excludeIdempotencyRecords<IndexRange>({ prefix, after, from: bucket.policy.firstKey });
    await this.#peer.reads.whenOrdered(bucket.name);
    return this.#apply(bucket, { ...options, replace: true }, (view) => {
      const kept = new Set(keep);
      const wanted = new Map<string, RestoreEntry[]>();
      let scanned = 0;
      for (const cell of view.cells(bucket.name, range)) {
        const key = getCellKey(cell);
        if (through !== undefined && compareUtf8(key, through) > 0) break;
        if (!kept.has(key)) wanted.set(key, []);
        scanned++;
        if (scanned === MAX_SCANNED_KEYS) return { wanted, after: key };
      }
      return { wanted };
    });
  }

  #getTarget(name: string): BucketState {
    const bucket = this.#peer.engine.bucket(name);
    if (isControlBucket(bucket.name, bucket.policy.name)) throw createControlBucketError();
    return bucket;
  }

  /** Compares the selected keys with the store, and commits the difference. */
  async #apply(
    bucket: BucketState,
    { replace = false, imported = false, dryRun = false }: RestoreOptions,
    select: (view: StoreView) => Selection,
  ): Promise<RestoreResult> {
    const { engine, kv, reads, ephemeral } = this.#peer;
    const { name, policy } = bucket;
    const takesDefaultTtl = imported && engine.placement.getDefaultTtl(name) !== undefined;
    const submit = (): Submitted => {
      const view = reads.reader.completeView();
      const { wanted, ...cursor } = select(view);
      const outcomes: RestoreReport = {};
      const groups: (readonly LocalOp[])[] = [];
      for (const [key, entries] of wanted) {
        const plan = planKey(
          policy,
          view.get(name, key),
          entries,
          { replace, takesDefaultTtl, ignoresFieldOrder: imported },
          ephemeral.clock,
        );
        if (plan) addOutcome(outcomes, plan.outcome, [key]);
        if (!plan?.ops) continue;
        for (const entry of entries) checkMissingTotals(bucket, entry);
        groups.push(takesDefaultTtl ? applyDefaultTtl(engine, name, plan.ops) : plan.ops);
      }
      const written = dryRun ? undefined : writeInParts(groups, (part) => this.#commit(bucket, part.flat()));
      return { result: { outcomes, ...cursor }, written };
    };
    if (policy.usesConsensus) await kv.readBarrier(name);
    // Run one call per event-loop turn, so that other clients wait for one short commit at a time. Each call
    // also sees the writes of the previous one, so a repeated call writes nothing.
    const run = (): Promise<Submitted> => nextTurn().then(() => kv.whenReadable(bucket, submit));
    const previousCall = this.#lastCalls.get(name) ?? Promise.resolve();
    const submitted = previousCall.then(run, run);
    this.#lastCalls.set(name, submitted);
    const { result, written } = await submitted;
    await written;
    return result;
  }

  /** Returns an empty list, because `writeInParts` expects results and a restore needs none. */
  async #commit({ name, policy }: BucketState, ops: readonly LocalOp[]): Promise<never[]> {
    const { engine, consensus } = this.#peer;
    // An empty write waits for the disk too. An interrupted restore may have left its writes unflushed.
    if (!policy.usesConsensus) return engine.write(name, ops, () => []);
    const command = { do: 'write', ops: ops as LeaderOp[], leaderOnlyAck: false, forward: true } as const;
    if (ops.length > 0) await consensus.bucket(name).propose(command);
    return [];
  }
}

/** A total that arrives after the restore would count twice, unless the restoring write lists it as an offset. */
function checkMissingTotals({ vector }: BucketState, { key, totals = [] }: RestoreEntry): void {
  const missing = totals.filter((total) => !vector.covers(total));
  if (missing.length <= MAX_RESET_TOTALS) return;
  throw new RumeurError(
    'INVALID_STATE',
    `cannot restore the counter '${key}': this peer lacks the increments of ${missing.length} of its writers, and the limit is ${MAX_RESET_TOTALS}`,
    {
      hint: 'let this peer sync first. If the peers with those increments will never join this cluster, pass --origin-lost',
    },
  );
}
