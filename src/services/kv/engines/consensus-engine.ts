import { withIdempotencyKey } from '../../../contract/shared-arguments.ts';
import type { CommitOptions, IncrementResult } from '../../../contract/types/options.ts';
import type { WriteResult } from '../../../contract/types/rows.ts';
import type {
  OpResultRow,
  LeaderCommand,
  LeaderOp,
  SetMembersOp,
  CommandResult,
} from '../../../model/consensus/leader-command-types.ts';
import type { IncrementOp, WriteOp } from '../../../model/write-op.ts';
import type { Engine } from '../../../runtime/engine.ts';
import { getRemainingMs } from '../../call-waits.ts';
import type { ConsensusBucket } from '../../consensus/consensus-bucket.ts';
import type { LatencyTracker } from '../../status/latency-tracker.ts';
import { type BucketEngine, requireFeature } from './bucket-engine.ts';

/** The engine of a leader bucket. Every write is a proposal. */
export class ConsensusEngine implements BucketEngine {
  readonly #bucket: ConsensusBucket;
  readonly #engine: Engine;
  readonly #latency: LatencyTracker;

  constructor(bucket: ConsensusBucket, engine: Engine, latency: LatencyTracker) {
    this.#bucket = bucket;
    this.#engine = engine;
    this.#latency = latency;
  }

  write(ops: readonly WriteOp[], options?: CommitOptions): Promise<WriteResult[]> {
    if (ops.some((op) => 'context' in op)) {
      // A leader bucket has no siblings, so this throws.
      requireFeature(
        this.#engine,
        this.#bucket.name,
        'siblings',
        'write with ifVersion instead of a context',
      );
    }
    // The ops contain no invalidation rules. The leader orders all writes, so plain deletes are enough to
    // invalidate keys in a leader bucket.
    return ops.length === 0 ? Promise.resolve([]) : this.#commit(ops as readonly LeaderOp[], options);
  }

  async increment(op: IncrementOp, options?: CommitOptions): Promise<IncrementResult> {
    const [row] = await this.#commit(withIdempotencyKey([op], options?.idempotencyKey), options);
    const { sum, version, timestamp } = row as Required<OpResultRow>;
    const expiresAt = row?.expiresAt;
    return { value: sum, ...(expiresAt !== undefined && { expiresAt }), version, timestamp };
  }

  async changeSetMembers(op: SetMembersOp, idempotencyKey?: string): Promise<number> {
    const [row] = await this.#commit(withIdempotencyKey([op], idempotencyKey));
    return row?.sum ?? 0;
  }

  async runBulkDelete(run: () => Promise<number>): Promise<number> {
    await this.#bucket.readBarrier();
    return this.#bucket.whenReadable(run);
  }

  #commit(ops: readonly LeaderOp[], options?: CommitOptions): Promise<OpResultRow[]> {
    const command: LeaderCommand = { do: 'write', ops, leaderOnlyAck: options?.acks === 1 };
    const timeoutMs = options?.timeoutMs && getRemainingMs(options);
    const proposal = this.#bucket.propose(command, timeoutMs);
    return this.#latency.track(proposal).then(getRows);
  }
}

const getRows = ({ rows = [] }: CommandResult): OpResultRow[] => rows as OpResultRow[];
