import { withIdempotencyKey } from '../../../contract/shared-arguments.ts';
import { andThen, type MaybePromise } from '../../../plumbing/async/maybe-promise.ts';
import type { WriteResult, SetMemberRange, Page } from '../../../contract/types/rows.ts';
import { checkKeyPart } from '../../../contract/key-value-validation.ts';
import { createReadTest, type IndexRange, type ReadSet } from '../../../model/base/key-range.ts';
import type { SetMembersOp } from '../../../model/consensus/leader-command-types.ts';
import { toSetMemberKey, PRESENT } from '../../../model/policies/set.ts';
import type { LocalOp, WriteOp } from '../../../model/write-op.ts';
import { MAX_BATCH_BYTES } from '../../../protocol/limits.ts';
import type { BucketState } from '../../../replica/core/bucket-state.ts';
import type { OpResult } from '../../../replica/core/inputs-and-effects.ts';
import type { BucketEngine, KvDependencies } from './bucket-engine.ts';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { RumeurError, toRumeurError } from '../../../model/base/errors.ts';
import { formatWriteId } from '../reads/rows.ts';
import { writeInParts } from '../writes/write-in-parts.ts';
import { ConditionVariable } from '../../../plumbing/async/condition-variable.ts';

/**
 * The engine of a gossip bucket that stores each member of a set under its own key.
 *
 * Deleting a set reads its members first and takes several commits. To keep requests in order, a delete
 * starts after all earlier requests for its key, and later requests for that key wait until it ends.
 */
export class SetEngine implements BucketEngine {
  readonly #bucket: BucketState;
  readonly #dependencies: KvDependencies;
  /** For each set that is being deleted, a promise that resolves when its latest delete has ended. */
  readonly #lastDeletes = new Map<string, Promise<void>>();

  constructor(bucket: BucketState, dependencies: KvDependencies) {
    this.#bucket = bucket;
    this.#dependencies = dependencies;
  }

  /** A read waits for the deletes of its keys, the earlier writes and the key order, because it is a range read. */
  whenReadable<T>(readSet: ReadSet, read: () => MaybePromise<T>): MaybePromise<T> {
    return this.whenApplied(readSet, () =>
      andThen(this.#dependencies.reads.whenOrdered(this.#bucket.name), read),
    );
  }

  /** Whether `whenApplied` would run a read at once. */
  get isIdle(): boolean {
    return this.#lastDeletes.size === 0 && !this.#dependencies.engine.hasUnappliedWrites;
  }

  /** Like `whenReadable`, for a read of one member, which needs no key order. */
  whenApplied<T>(readSet: ReadSet, read: () => MaybePromise<T>): MaybePromise<T> {
    return this.#afterDeletes(readSet, () => andThen(this.#dependencies.engine.whenApplied(), read));
  }

  write(ops: readonly WriteOp[]): Promise<WriteResult[]> {
    checkDeletes(this.#bucket.name, ops);
    return this.#runDelete(ops);
  }

  async changeSetMembers(
    { key: setKey, members, areIn: isAdding }: SetMembersOp,
    idempotencyKey?: string,
  ): Promise<number> {
    checkRepeatedKey(setKey, members.length);
    const ops = members.map((member) => {
      const key = toSetMemberKey(setKey, member);
      checkKeyPart(key, 'the key together with the member');
      return { key, value: isAdding ? PRESENT : null };
    });
    const results = await this.#afterDeletes({ keys: [setKey] }, () => {
      if (ops.length === 0) return [];
      return this.#commit(withIdempotencyKey(ops, idempotencyKey));
    });
    // An addition counts if the element was absent, and a removal if it was present.
    const presentBefore = results.filter(({ found }) => found).length;
    return isAdding ? results.length - presentBefore : presentBefore;
  }

  #afterDeletes<T>(readSet: ReadSet, run: () => MaybePromise<T>): MaybePromise<T> {
    if (this.#lastDeletes.size === 0) return run();
    const keys = 'keys' in readSet ? readSet.keys : this.#listDeleted(readSet.range);
    const deletes = keys.flatMap((key) => this.#lastDeletes.get(key) ?? []);
    return deletes.length === 0 ? run() : Promise.all(new Set(deletes)).then(run);
  }

  /** A listing may resume inside a set, so `after` excludes no key. */
  #listDeleted({ after: _after, ...range }: IndexRange): string[] {
    return this.#lastDeletes.keys().filter(createReadTest({ range })).toArray();
  }

  async #runDelete(ops: readonly WriteOp[]): Promise<WriteResult[]> {
    const keys = ops.map(({ key }) => key);
    const ending = new ConditionVariable();
    const ended = ending.wait();
    const deleted = this.#afterDeletes({ keys }, () => this.#deleteSets(ops));
    // Register it only after `#afterDeletes` has run, or this delete would wait for itself.
    for (const key of keys) this.#lastDeletes.set(key, ended);
    try {
      return await deleted;
    } finally {
      for (const key of keys) {
        if (this.#lastDeletes.get(key) === ended) this.#lastDeletes.delete(key);
      }
      ending.notify();
    }
  }

  async #deleteSets(ops: readonly WriteOp[]): Promise<WriteResult[]> {
    const { engine, reads } = this.#dependencies;
    if (engine.failure) throw engine.failure;
    await engine.whenApplied();
    await reads.whenOrdered(this.#bucket.name);
    const results: WriteResult[] = [];
    for (const { key } of ops) {
      const remove = (members: readonly string[]): Promise<readonly OpResult[]> => {
        const tombstones = members.map((member) => ({ key: toSetMemberKey(key, member), value: null }));
        return this.#commit(tombstones);
      };
      const readPage = (range: SetMemberRange): Page<string> =>
        reads.reader.members(this.#bucket, key, range);
      results.push(await deleteSet(readPage, remove));
    }
    // Wait for the disk even if nothing was deleted. The set may be empty only because of earlier removals
    // that have not been flushed yet. A write with no ops resolves once they have been flushed.
    const endsWithWrite = results.at(-1)?.found;
    if (!endsWithWrite) await engine.write(this.#bucket.name, [], () => undefined);
    return results;
  }

  #commit(ops: readonly LocalOp[]): Promise<readonly OpResult[]> {
    const { engine, latency } = this.#dependencies;
    return latency.track(engine.write(this.#bucket.name, ops, (results) => results));
  }
}

/**
 * The maximum number of members removed per commit. The calls of other keys run between two commits.
 */
const SET_MEMBERS_PER_COMMIT = 1000;

/**
 * Removes all locally known members of a set, in as few commits as possible.
 * @returns the last write
 * @throws the error of `remove`. If earlier commits succeeded, the message includes the number of members
 *   that they removed.
 */
export async function deleteSet(
  readSetMembers: (range: SetMemberRange) => Page<string>,
  remove: (members: readonly string[]) => Promise<readonly OpResult[]>,
): Promise<WriteResult> {
  let last: WriteResult = { found: false };
  let batch: string[] = [];
  let removed = 0;
  let after: string | undefined;
  do {
    const limit = SET_MEMBERS_PER_COMMIT - batch.length;
    const range = after === undefined ? { limit } : { limit, after };
    const page = readSetMembers(range);
    batch.push(...page.rows);
    after = page.after;
    // A page can end early, after many removed elements. Fill the batch before committing it.
    if (batch.length < SET_MEMBERS_PER_COMMIT && after !== undefined) {
      await nextTurn();
      continue;
    }
    if (batch.length === 0) break;
    try {
      const results = await writeInParts(batch, remove);
      last = findLastWrite(results) ?? last;
    } catch (thrown) {
      throw toPartialDeleteError(thrown, removed);
    }
    removed += batch.length;
    batch = [];
  } while (after !== undefined);
  return last;
}

/** Each stored member repeats the key of its set, so a small call could fill the heap. @throws `TOO_LARGE` */
function checkRepeatedKey(key: string, memberCount: number): void {
  const bytes = key.length * memberCount;
  if (bytes <= MAX_BATCH_BYTES) return;
  throw new RumeurError(
    'TOO_LARGE',
    `the key takes ${bytes} bytes for ${memberCount} members, but one call may write at most ${MAX_BATCH_BYTES}`,
    { hint: 'nothing was written; split the members across several calls, or use a shorter key' },
  );
}

function findLastWrite(results: readonly OpResult[]): WriteResult | undefined {
  const entry = results.findLast((result) => result.entry !== undefined)?.entry;
  return entry && { found: true, ...formatWriteId(entry) };
}

function toPartialDeleteError(thrown: unknown, removed: number): RumeurError {
  const error = toRumeurError(thrown);
  if (removed === 0) return error;
  const message = `${error.message}; ${removed} members of the set were already removed`;
  const advice = 'delete the set again to remove the rest';
  const hint = error.hint === undefined ? advice : `${error.hint}; ${advice}`;
  return new RumeurError(error.code, message, { hint, cause: error });
}

function isUnconditionalDelete(op: WriteOp): boolean {
  if (!('value' in op) || op.value !== null) return false;
  return op.context === undefined && op.ifVersion === undefined;
}

/** @throws `UNSUPPORTED_BY_POLICY` for any op except an unconditional delete without an idempotency key */
function checkDeletes(bucket: string, ops: readonly WriteOp[]): void {
  for (const op of ops) {
    if (!isUnconditionalDelete(op)) {
      const message = `the bucket '${bucket}' has the policy "set": its keys hold members, not values`;
      throw new RumeurError('UNSUPPORTED_BY_POLICY', message, { hint: 'use sadd and srem' });
    }
    if (op.idempotencyKey !== undefined) {
      const hint = 'remove the members with srem instead, which uses a single commit';
      throw new RumeurError(
        'UNSUPPORTED_BY_POLICY',
        'an idempotency key cannot be used to delete a set, because the delete spans several commits',
        { hint },
      );
    }
  }
}
