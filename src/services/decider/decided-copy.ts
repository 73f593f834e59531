import type { RumeurError } from '../../model/base/errors.ts';
import type { BucketName } from '../../model/base/ids.ts';
import type { Cause } from '../../model/entry-metadata.ts';
import { toSetMemberKey } from '../../model/policies/set.ts';
import { VersionVector } from '../../model/vector/version-vector.ts';
import type { Engine } from '../../runtime/engine.ts';
import type { RecentWrites } from '../consensus/recent-writes.ts';
import type { KvService } from '../kv/kv-service.ts';
import { findCopyError } from '../kv/reads/find-copy-error.ts';
import type { ReaderProvider } from '../kv/reads/reader-provider.ts';
import type { WriteCauses } from '../sessions/write-causes.ts';
import type { DecidedWrite } from './decider.ts';

/** A link of the supported range delivers a write within these limits, unless it is congested. */
const WAIT_LIMITS = { idleMs: 1_500, withinMs: 2_000 };

export interface CopyDependencies {
  readonly engine: Engine;
  readonly reads: ReaderProvider;
  readonly kv: KvService;
  readonly recentWrites: Pick<RecentWrites, 'recordDecided'>;
  readonly sessions: { readonly writeCauses: WriteCauses };
}

/** This peer's copy of one stored bucket, as conditions use it. */
export class DecidedCopy {
  readonly #dependencies: CopyDependencies;
  readonly #name: BucketName;

  constructor(dependencies: CopyDependencies, name: BucketName) {
    this.#dependencies = dependencies;
    this.#name = name;
  }

  now(): number {
    return this.#dependencies.engine.now();
  }

  /** Returns why this peer accepts no write of the bucket, whichever peer decides. */
  findError(): RumeurError | undefined {
    const { engine } = this.#dependencies;
    return engine.closedError ?? engine.failure ?? engine.writeRefusal ?? findCopyError(engine, this.#name);
  }

  /** Starts a write at this peer, synchronously. */
  async execute(write: DecidedWrite): Promise<unknown> {
    const { kv } = this.#dependencies;
    if ('ops' in write) return kv.write(this.#name, write.ops);
    if ('members' in write) {
      const { idempotencyKey, ...op } = write.members;
      return kv.changeSetMembers(this.#name, op, { idempotencyKey });
    }
    const { key, increment, ...options } = write.increment;
    return kv.increment(this.#name, key, increment, options);
  }

  /** The causes that a write of this peer would record now. */
  get causes(): readonly Cause[] {
    return this.#dependencies.sessions.writeCauses.list(this.#name);
  }

  withCauses<T>(causes: readonly Cause[], write: () => Promise<T>): Promise<T> {
    const { writeCauses } = this.#dependencies.sessions;
    return causes.length === 0 ? write() : writeCauses.runAfter(causes, this.#name, write);
  }

  /** Returns all writes of the copy, including those that are queued. */
  async readVector(): Promise<VersionVector> {
    const { engine } = this.#dependencies;
    await engine.whenApplied();
    return engine.bucket(this.#name).vector.clone();
  }

  /** Returns the stored writes on which the outcome of `writes` depends: those of their keys and idempotency keys. */
  async listInputs(writes: readonly DecidedWrite[]): Promise<VersionVector> {
    const { engine, kv, reads } = this.#dependencies;
    const bucket = engine.bucket(this.#name);
    return kv.whenReadable(bucket, () => {
      const { reader } = reads;
      const entries = writes.flatMap((write) => {
        const { keys, idempotencyKey } = describeWrite(write);
        const records = idempotencyKey === undefined ? [] : reader.readRecords(bucket, idempotencyKey);
        return [...records, ...keys.flatMap((key) => reader.cell(bucket, key))];
      });
      return VersionVector.fromDots(entries);
    });
  }

  /** Makes the next release of a lock wait for writes that the decider has made for this peer. */
  recordDecided(dots: VersionVector): void {
    this.#dependencies.recentWrites.recordDecided(this.#name, dots);
  }

  /**
   * Waits briefly for writes that the decider has made for this peer, and then until they are as durable here as an
   * own write. A site that restarts offline thus has what it has acknowledged. It never rejects.
   */
  async awaitStored(dots: VersionVector): Promise<void> {
    if (!(await this.awaitWrites(dots))) return;
    const { engine } = this.#dependencies;
    // If this disk fails, the decider still has the writes.
    await Promise.try(() => engine.write(this.#name, [], () => undefined)).catch(() => undefined);
  }

  /** Waits briefly for writes of other peers, and returns whether they have arrived. It never rejects. */
  async awaitWrites(dots: VersionVector): Promise<boolean> {
    const { engine } = this.#dependencies;
    try {
      if (dots.within(engine.bucket(this.#name).vector)) return true;
      const target: [BucketName, VersionVector][] = [[this.#name, dots]];
      const { isCovered } = await engine.request({ kind: 'awaitCovered', target, ...WAIT_LIMITS });
      return isCovered;
    } catch {
      // The replica has failed or has dropped the copy, which the next write reports.
      return false;
    }
  }
}

/** Returns the stored keys of a write, and its idempotency key. */
export function describeWrite(write: DecidedWrite): { keys: string[]; idempotencyKey: string | undefined } {
  if ('ops' in write) {
    return { keys: write.ops.map(({ key }) => key), idempotencyKey: write.ops[0]?.idempotencyKey };
  }
  if ('increment' in write) {
    return { keys: [write.increment.key], idempotencyKey: write.increment.idempotencyKey };
  }
  const { key, members, idempotencyKey } = write.members;
  return { keys: members.map((member) => toSetMemberKey(key, member)), idempotencyKey };
}
