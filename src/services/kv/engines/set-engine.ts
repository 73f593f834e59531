import { withIdempotencyKey } from '../../../contract/arguments.js';
import type { Soon } from '../../../contract/maybe-promise.js';
import type { WriteResult } from '../../../contract/types/rows.js';
import { checkKeyPart } from '../../../contract/values.js';
import type { MembersOp } from '../../../model/consensus/proposal.js';
import { memberKey, PRESENT } from '../../../model/policies/set.js';
import type { LocalOp, WriteOp } from '../../../model/write-op.js';
import type { Bucket } from '../../../replica/core/bucket.js';
import type { OpResult } from '../../../replica/core/step.js';
import { checkDeletes, deleteSet } from '../writes/delete-set.js';
import type { BucketEngine, KvDependencies } from './bucket-engine.js';

/**
 * The engine of a gossip bucket that stores each member of a set under its own key.
 *
 * Deleting a set reads its members first and takes several commits. To keep requests in order, a delete starts
 * after all earlier requests, and later requests to the bucket wait until it ends.
 */
export class SetEngine implements BucketEngine {
  readonly #bucket: Bucket;
  readonly #gossip: BucketEngine;
  readonly #dependencies: KvDependencies;
  /** Resolves when the latest delete has ended; `undefined` if no delete is running. */
  #lastDelete: Promise<void> | undefined;

  constructor(bucket: Bucket, gossip: BucketEngine, dependencies: KvDependencies) {
    this.#bucket = bucket;
    this.#gossip = gossip;
    this.#dependencies = dependencies;
  }

  whenReadable<T>(read: () => Soon<T>): Soon<T> {
    return this.#afterDeletes(() => this.#gossip.whenReadable(read));
  }

  write(ops: readonly WriteOp[]): Promise<WriteResult[]> {
    checkDeletes(this.#bucket.name, ops);
    return this.#runDelete(ops);
  }

  async changeMembers({ key: setKey, members, areIn }: MembersOp, idempotencyKey?: string): Promise<number> {
    const ops = members.map((member) => {
      const key = memberKey(setKey, member);
      checkKeyPart(key, 'the key together with the member', areIn ? this.#dependencies.limits : undefined);
      return { key, value: areIn ? PRESENT : null };
    });
    const results = await this.#afterDeletes(() =>
      ops.length === 0 ? [] : this.#commit(withIdempotencyKey(ops, idempotencyKey)),
    );
    return results.filter(({ found }) => found !== areIn).length;
  }

  #afterDeletes<T>(run: () => Soon<T>): Soon<T> {
    return this.#lastDelete ? this.#lastDelete.then(run) : run();
  }

  async #runDelete(ops: readonly WriteOp[]): Promise<WriteResult[]> {
    let end = (): void => undefined;
    const ended = new Promise<void>((resolve) => (end = resolve));
    const deleted = this.#afterDeletes(() => this.#deleteSets(ops));
    this.#lastDelete = ended;
    try {
      return await deleted;
    } finally {
      if (this.#lastDelete === ended) this.#lastDelete = undefined;
      end();
    }
  }

  async #deleteSets(ops: readonly WriteOp[]): Promise<WriteResult[]> {
    const { engine, reads } = this.#dependencies;
    if (engine.failure) throw engine.failure;
    await engine.whenApplied();
    const results: WriteResult[] = [];
    for (const { key } of ops) {
      const remove = (members: readonly string[]): Promise<readonly OpResult[]> =>
        this.#commit(members.map((member) => ({ key: memberKey(key, member), value: null })));
      results.push(await deleteSet((range) => reads.reader.members(this.#bucket, key, range), remove));
    }
    // A set may be empty because of removals that are not flushed. An empty write waits for them.
    if (results.at(-1)?.found !== true) await engine.write(this.#bucket.name, [], () => undefined);
    return results;
  }

  #commit(ops: readonly LocalOp[]): Promise<readonly OpResult[]> {
    const { engine, latency } = this.#dependencies;
    return latency.track(engine.write(this.#bucket.name, ops, (results) => results));
  }
}
