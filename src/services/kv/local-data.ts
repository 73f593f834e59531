import { withoutShadowed } from '../../model/amendment.js';
import { RumeurError } from '../../model/base/errors.js';
import type { BucketName, OriginId } from '../../model/base/ids.js';
import { TableRegistry } from '../../model/base/table-registry.js';
import { isLive } from '../../model/cell.js';
import type { MembersOp } from '../../model/consensus/proposal.js';
import { toRecordId } from '../../model/idempotency.js';
import type { IncrementOp } from '../../model/write-op.js';
import { memberKey, PRESENT } from '../../model/policies/set.js';
import type { PolicyName } from '../../model/policies/policy.js';
import type { Config } from '../../config/config.js';
import type { DiskState } from '../../runtime/supervisor.js';
import type { Life } from '../../runtime/incarnation.js';
import { closedError, type Loop } from '../../runtime/loop.js';
import type { Bucket } from '../../replica/core/bucket.js';
import { clockOffset } from '../../replica/core/clock-offset.js';
import type { Replica } from '../../replica/replica.js';
import type { Change, OpResult } from '../../replica/core/step.js';
import { resolveExpiry, withIdempotencyKey } from '../../contract/arguments.js';
import { waitForContexts } from './writes/context-wait.js';
import { checkDeletes, Deletions, deleteSet } from './writes/delete-set.js';
import { Expiries } from './expiries.js';
import type { Explanation } from '../../contract/types/explanation.js';
import { feed } from '../watch/feed.js';
import { type Present, Reading } from '../watch/feed-reader.js';
import { WriterTables } from '../watch/writer-tables.js';
import { History } from '../diagnostics/provenance-log.js';
import { LevelBook } from '../status/latency-tracker.js';
import type { IncrementOptions } from '../../contract/types/options.js';
import type { Reader } from './reads/reader.js';
import { namesOf, resultsOf } from './reads/rows.js';
import type {
  BucketInfo,
  IncrementResult,
  MemberRange,
  Page,
  Row,
  ScanRange,
  Siblings,
  Soon,
  WriteOp,
  WriteResult,
} from '../service.js';
import type { RowChange, Told } from '../../contract/types/events.js';
import { SiblingBound } from './writes/sibling-limit.js';
import { infoOf } from '../status/status.js';
import { Surface } from './reads/read-context.js';
import { checkKeyPart } from '../../contract/values.js';
import { Watchers } from '../watch/watchers.js';
import { shownBuckets } from '../status/user-buckets.js';
import { isSystemBucket, WRITERS_BUCKET } from '../../model/system-buckets.js';

/** Where the service finds the present life of the peer. */
export interface Lives {
  readonly life: Life;
  readonly disk: DiskState;
}

/**
 * The data of the peer in this process: reads go to the store, writes through the loop of its present life. A read sees
 * what was written before it was asked for, also where that waits for its turn.
 */
export class LocalData {
  /** Growing tables outside the replica register here, for the metrics. */
  readonly tables = new TableRegistry();
  protected readonly config: Config;
  protected readonly lives: Lives;
  protected readonly wallClock: () => number;
  protected readonly levels: LevelBook;
  readonly #watchers = new Watchers(this.tables);
  protected readonly history = new History();
  readonly #bound: SiblingBound;
  readonly #deletions = new Deletions();
  readonly #expiries = new Expiries(
    () => this.now(),
    (bucket, key, at) => this.#ended(bucket, key, at),
  );
  readonly #writerTables = new WriterTables({
    view: () => (this.lives.life.handle.over ? undefined : this.lives.life.view),
    write: async (ops) => this.loop.write(WRITERS_BUCKET, ops),
    now: () => performance.now(),
  });
  #present: Surface | undefined;
  protected closed: RumeurError | undefined;

  constructor(config: Config, lives: Lives, wallClock: () => number) {
    this.config = config;
    this.lives = lives;
    this.wallClock = wallClock;
    this.history.registerTables(this.tables);
    this.levels = new LevelBook(wallClock);
    this.#bound = new SiblingBound(config.limits.siblings, (bucket, key) => this.#reader.cell(bucket, key));
  }

  protected get surface(): Surface {
    const { life } = this.lives;
    if (this.#present?.life !== life) {
      const isOver = (): RumeurError | undefined => this.closed ?? life.handle.over;
      this.#present = new Surface(
        life,
        this.config,
        this.history,
        () => this.now(),
        () => this.closed,
      );
      this.#expiries
        .load(life.view, life.replica.core.buckets.values(), () => isOver() !== undefined)
        // A store that cannot be read has told its keeper, who opens another one.
        .catch(() => undefined);
    }
    return this.#present;
  }

  /** The time as the cluster has it, milliseconds since 1970. */
  protected now(): number {
    const wall = this.wallClock();
    return wall + clockOffset(this.replica.core, { now: performance.now(), wall });
  }

  get #reader(): Reader {
    return this.surface.reader;
  }

  protected get replica(): Replica {
    return this.lives.life.replica;
  }

  /** @throws why nothing can be written */
  protected get loop(): Loop {
    const { loop, failure } = this.lives.life;
    if (loop && !failure) return loop;
    throw failure ?? closedError();
  }

  protected bucket(name: string): Bucket {
    const bucket = this.replica.core.buckets.get(name as BucketName);
    if (bucket && !isSystemBucket(name)) return bucket;
    const known = Object.keys(this.config.buckets).join(', ');
    throw new RumeurError('BUCKET_UNKNOWN', `there is no bucket '${name}'`, {
      hint: `the config has: ${known}`,
    });
  }

  /** For who reads it in this turn, or not at all. */
  protected readable(name: string): Bucket {
    return this.bucket(name);
  }

  /** @throws `UNSUPPORTED_BY_POLICY` with the buckets that will do, and what else can be done */
  protected bucketWith(policy: PolicyName, name: string, otherwise: string): Bucket {
    const bucket = this.bucket(name);
    // A leader does all that the others do, but never has two values.
    if (bucket.policy.name === policy || (bucket.policy.name === 'leader' && policy !== 'siblings'))
      return bucket;
    const fit = shownBuckets(this.replica.core).filter((other) => other.policy.name === policy);
    const names = fit.length === 0 ? 'the config has none' : fit.map((other) => other.name).join(', ');
    throw new RumeurError(
      'UNSUPPORTED_BY_POLICY',
      `the bucket '${name}' has the policy "${bucket.policy.name}"`,
      {
        hint: `name a bucket with the policy "${policy}": ${names}; ${otherwise}`,
      },
    );
  }

  read(bucket: string, key: string): Soon<string | undefined> {
    return this.whenReadable(this.bucket(bucket), (found) => this.#reader.read(found, key));
  }

  readMany(bucket: string, keys: readonly string[]): Soon<(string | undefined)[]> {
    return this.whenReadable(this.bucket(bucket), (found) => this.#reader.readMany(found, keys));
  }

  entry(bucket: string, key: string): Soon<Row | undefined> {
    return this.whenReadable(this.bucket(bucket), (found) => this.#reader.entry(found, key));
  }

  siblings(bucket: string, key: string): Soon<Siblings> {
    const found = this.bucketWith('siblings', bucket, PLAIN_GET);
    return this.whenReadable(found, () => this.#reader.siblings(found, key));
  }

  members(bucket: string, key: string, range: MemberRange): Soon<Page<string>> {
    const found = this.bucketWith('set', bucket, PLAIN_GET);
    return this.whenReadable(found, () => this.#reader.members(found, key, range));
  }

  scan(bucket: string, range: ScanRange): Soon<Page<Row>> {
    return this.whenReadable(this.bucket(bucket), (found) => this.#reader.scan(found, range));
  }

  explain(bucket: string, key: string, maxValueBytes?: number): Soon<Explanation> {
    return this.whenReadable(this.bucket(bucket), (found) =>
      this.surface.explainer.explain(found, key, maxValueBytes),
    );
  }

  writerOf(origin: OriginId): string | undefined {
    return this.surface.names.ofOrigin(origin)?.name ?? undefined;
  }

  /** Reads when the writes that were asked for before can be read; at once where none is on its way. */
  protected whenReadable<T>(bucket: Bucket, read: (bucket: Bucket) => Soon<T>): Soon<T> {
    return this.#deletions.after(bucket.name, () => {
      const handled = this.lives.life.loop?.handled();
      return handled ? handled.then(() => read(bucket)) : read(bucket);
    });
  }

  write(name: string, given: readonly WriteOp[]): Promise<WriteResult[]> {
    const bucket = this.bucket(name);
    const ops = this.timed(name, given);
    if (bucket.policy.name === 'set') return this.#deleteSets(bucket, ops);
    if (bucket.policy.name === 'siblings' && !this.#isRetry(bucket, ops))
      return this.#writeBounded(bucket, ops);
    return this.levels.write(() => this.loop.writeAs(bucket.name, ops, resultsOf));
  }

  /** @throws `UNSUPPORTED_BY_POLICY` where values cannot end by themselves */
  protected timed(bucket: string, ops: readonly WriteOp[]): readonly WriteOp[] {
    if (!ops.some(hasTerms)) return ops;
    this.bucketWith('lww', bucket, 'or write without tags and a time to live');
    const now = this.now();
    return ops.map((op) => {
      const { expiresAt, ...rest } = op;
      const endsAt = resolveExpiry({ ttlMs: op.ttlMs, expiresAt }, now);
      const canEnd = 'touch' in op || ('value' in op && op.value !== null);
      // The op keeps `ttlMs`: the fingerprint of an idempotent request covers it instead of `endsAt`.
      return endsAt !== undefined && canEnd ? { ...rest, endsAt } : rest;
    });
  }

  /** Whether this peer has a record of the write's idempotency key, so that nothing will be written. */
  #isRetry({ name }: Bucket, ops: readonly WriteOp[]): boolean {
    const idempotencyKey = ops[0]?.idempotencyKey;
    return (
      idempotencyKey !== undefined &&
      this.replica.core.idempotency.find(name, toRecordId(idempotencyKey)).length > 0
    );
  }

  /** Where values may gather under a key. */
  async #writeBounded(bucket: Bucket, ops: readonly WriteOp[]): Promise<WriteResult[]> {
    const leave = this.#bound.enter(bucket, ops);
    try {
      const arrival = waitForContexts(ops, (key) => [
        this.bucket(bucket.name),
        this.#reader.cell(bucket, key),
      ]);
      if (arrival) await arrival;
      return await this.levels.write(() => this.loop.writeAs(bucket.name, ops, resultsOf));
    } finally {
      leave();
    }
  }

  async increment(
    name: string,
    key: string,
    by: number,
    options?: IncrementOptions,
  ): Promise<IncrementResult> {
    const bucket = this.bucketWith('counter', name, 'or set a value that is a number');
    const ops = withIdempotencyKey([this.buildIncrement(key, by, options)], options?.idempotencyKey);
    const [result] = await this.levels.write(() => this.loop.write(bucket.name, ops));
    if (!result?.entry || result.sum === undefined)
      throw new RumeurError('INTERNAL', 'an increment without a result');
    return { value: result.sum, ...namesOf(result.entry) };
  }

  protected buildIncrement(
    key: string,
    increment: number,
    { ttlMs, expiresAt }: IncrementOptions = {},
  ): IncrementOp & WriteOp {
    if ((ttlMs ?? expiresAt) === undefined) return { key, increment };
    const endsAt = resolveExpiry({ ttlMs, expiresAt }, this.now()) as number;
    return { key, increment, ...(ttlMs !== undefined && { ttlMs }), endsAt };
  }

  addMembers(
    name: string,
    key: string,
    members: readonly string[],
    idempotencyKey?: string,
  ): Promise<number> {
    return this.changeMembers(name, { key, members, areIn: true }, idempotencyKey);
  }

  removeMembers(
    name: string,
    key: string,
    members: readonly string[],
    idempotencyKey?: string,
  ): Promise<number> {
    return this.changeMembers(name, { key, members, areIn: false }, idempotencyKey);
  }

  protected async changeMembers(name: string, op: MembersOp, idempotencyKey?: string): Promise<number> {
    const bucket = this.bucketWith('set', name, 'or set a value that is an array');
    const ops = op.members.map((member) => {
      const key = memberKey(op.key, member);
      checkKeyPart(key, 'the key together with the member', op.areIn ? this.config.limits : undefined);
      return { key, value: op.areIn ? PRESENT : null };
    });
    const results = await this.#deletions.after(bucket.name, () =>
      ops.length === 0
        ? []
        : this.levels.write(() => this.loop.write(bucket.name, withIdempotencyKey(ops, idempotencyKey))),
    );
    return results.filter(({ found }) => found !== op.areIn).length;
  }

  /** A set is deleted by removing the members that it has here. */
  #deleteSets(bucket: Bucket, ops: readonly WriteOp[]): Promise<WriteResult[]> {
    checkDeletes(bucket.name, ops);
    const remove = (key: string, members: readonly string[]): Promise<readonly OpResult[]> => {
      const removals = members.map((member) => ({ key: memberKey(key, member), value: null }));
      return this.levels.write(() => this.loop.write(bucket.name, removals));
    };
    return this.#deletions.run(bucket.name, async () => {
      await this.loop.handled();
      const results: WriteResult[] = [];
      for (const { key } of ops) {
        const membersOf = (range: MemberRange): Page<string> => this.#reader.members(bucket, key, range);
        results.push(await deleteSet(membersOf, (members) => remove(key, members)));
      }
      // A set may be empty because of removals that are not flushed. An empty write waits for them.
      if (results.at(-1)?.found !== true) await this.loop.write(bucket.name, []);
      return results;
    });
  }

  watch(
    bucket: string,
    prefix: string,
    listener: (change: RowChange) => void,
    ended: (error: RumeurError) => void,
  ): () => void {
    // From the first look on, what ends is known.
    this.expiring(bucket);
    return this.#watchers.add(this.bucket(bucket).name, { prefix, listener, ended });
  }

  cursor(bucket: string, prefix: string): string {
    return new Reading(this.bucket(bucket), prefix, 'now', this.#writerTables).cursor;
  }

  changes(name: string, prefix: string, since: string, signal: AbortSignal): AsyncIterable<Told> {
    const reading = new Reading(this.bucket(name), prefix, since, this.#writerTables);
    const present = (): Present => ({
      view: this.#reader.whole(),
      bucket: this.readable(name),
      vectorRollbacks: this.replica.core.counters.vectorRollbacks,
      shed: this.replica.core.counters.repairRemoved,
      now: () => this.now(),
    });
    return feed(
      { present, watch: (listener) => this.watch(name, prefix, listener, listener) },
      reading,
      signal,
    );
  }

  /** Called by the loop after each commit. */
  changed(change: Change, now: number): void {
    this.#present?.reader.recordChange(change);
    this.history.add(change, now);
    const policy = this.bucket(change.bucket).policy;
    if (policy.canExpire) this.#expiries.note(change.bucket, change.entry.key, change.cell);
    this.#watchers.tell(policy, change, () => this.now());
  }

  /** A value has ended by itself. The entry is not asked when: it would unpack the ends of its whole frame. */
  #ended(bucket: BucketName, key: string, expiresAt: number): void {
    const { handle, view } = this.lives.life;
    const entry = handle.over ? undefined : withoutShadowed(view.get(bucket, key)).at(-1);
    if (entry && !isLive(entry))
      this.#watchers.tellRow(bucket, { bucket, key, value: null, expiresAt, ...namesOf(entry) });
  }

  /** Values of a bucket that will end by themselves. */
  protected expiring(bucket: string): number {
    // What a store held when it was opened is looked for from the first look on.
    return this.surface.life.failure ? 0 : this.#expiries.count(bucket as BucketName);
  }

  policyOf(bucket: string): PolicyName {
    return this.bucket(bucket).policy.name;
  }

  buckets(): Record<string, BucketInfo> {
    const rows = shownBuckets(this.replica.core).map((bucket) => [
      bucket.name,
      infoOf(bucket, this.expiring(bucket.name)),
    ]);
    return Object.fromEntries(rows) as Record<string, BucketInfo>;
  }

  /** The store is about to be closed: reads that are still under way fail. */
  close(): void {
    this.closed = closedError();
    this.#expiries.close();
  }

  /** What watchers have heard of may be undone. */
  lost(error: RumeurError): void {
    this.#watchers.end(error);
  }
}

/** Whether the op has a TTL, an expiry time or tags. Only the policies `lww` and `leader` store those. */
const hasTerms = (op: WriteOp): boolean => (op.ttlMs ?? op.expiresAt) !== undefined || 'tags' in op;

const PLAIN_GET = 'a plain get reads this one';
