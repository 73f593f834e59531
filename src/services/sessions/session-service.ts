import { waitAtMost } from '../../contract/abort.js';
import { andThen, type MaybePromise } from '../../contract/maybe-promise.js';
import type { OperationSpec, Reply } from '../../contract/operation.js';
import { getBucket, type Options } from '../../contract/shared-options.js';
import { getOrCreate } from '../../model/base/collections.js';
import { RumeurError } from '../../model/base/errors.js';
import { type BucketName, isSystemBucket } from '../../model/base/ids.js';
import { LruMap } from '../../model/base/lru-map.js';
import type { TableRegistry } from '../../model/base/table-size-metrics.js';
import type { Cell } from '../../model/cell.js';
import { type Access, type Keys, SOME_KEY } from '../../model/security/grant.js';
import type { Dot } from '../../model/vector/dot.js';
import { highest, type Intervals, NO_INTERVALS, subtract } from '../../model/base/intervals.js';
import {
  addRows,
  createInvalidSessionError,
  findUnseen,
  formatSession,
  hashText,
  limitToken,
  MAX_TOKEN_LENGTH,
  MAX_WIRE_TOKEN_LENGTH,
  parseSession,
  pruneSession,
  type Session,
  type SessionRow,
} from '../../model/base/session-token.js';
import { VersionVector } from '../../model/vector/version-vector.js';
import type { BucketState } from '../../replica/core/bucket-state.js';
import type { ChangeList } from '../../replica/core/inputs-and-effects.js';
import type { Engine, EngineListener } from '../../runtime/replica-engine-interface.js';
import type { ReadContext } from '../kv/reads/reader-provider.js';
import type { StatusService } from '../status/status-service.js';
import { type CompletedCall, findDependencies, listWrittenDots } from './call-dependencies.js';
import { ReadCauses } from './read-causes.js';
import { MAX_SESSION_WAIT_MS, SessionWaiters } from './session-waiters.js';
import { WriteCauses } from './write-causes.js';
import type { CopyChange } from '../../model/placement/placement-view.js';
import { MAX_SHARDS, parseStoredName } from '../../model/placement/stored-names.js';
import { findCopyError } from '../kv/reads/serving-copy.js';

/** A longer token is pruned. The rest of `MAX_TOKEN_LENGTH` leaves room for the rows of concurrent calls. */
const MAX_EXACT_LENGTH = 1_200;
/** If a bucket has more writer ids than this, tokens omit the writes that every member has. */
const MAX_EXACT_WRITERS = 32;
/** How long the service reuses its view of the writes that every member has, in milliseconds. */
const STABLE_REFRESH_MS = 1_000;
const MAX_CACHED_TOKENS = 128;

/** The part of a `Caller` that sessions use. */
export interface SessionCaller {
  readonly auth: {
    readonly callerId?: string | undefined;
    isAllowed(access: Access, bucket: string, keys: Keys): boolean;
  };
  readonly signal?: AbortSignal | undefined;
  disconnectSignal?(): AbortSignal;
}

export interface SessionDependencies {
  readonly engine: Engine;
  readonly reads: ReadContext;
  readonly status: StatusService;
  readonly tables: TableRegistry;
  readonly clusterName: string;
}

/**
 * Gives calls their session guarantees. A call runs once this peer has the session's writes in the call's
 * bucket, and its reply carries the extended token. The service keeps no state for a session.
 *
 * A token is untrusted, and is only compared with the local version vector. It needs no timestamp, because a
 * new write always gets a later timestamp than the stored write that it replaces.
 */
export class SessionService implements EngineListener {
  readonly #engine: Engine;
  readonly #reads: ReadContext;
  readonly #status: StatusService;
  readonly #clusterName: string;
  #hashed: { readonly generation: string; readonly hash: string } | undefined;
  readonly #waiters: SessionWaiters;
  readonly #readCauses: ReadCauses;
  readonly #writeCauses: WriteCauses;
  readonly #parsed = new LruMap<string, Session>(MAX_CACHED_TOKENS);
  /** For each bucket, the writes that every member has. */
  readonly #stable = new Map<string, { readonly dots: VersionVector; refreshAt: number }>();
  /** Like `#stable`, for the buckets and shards that only other peers serve. */
  readonly #remoteStable = new LruMap<BucketName, { readonly dots: VersionVector; refreshAt: number }>(
    MAX_SHARDS,
  );
  /** For each bucket, the last write of this peer that is known to be durable. */
  readonly #durable = new Map<BucketName, Dot>();
  #hasSynced = false;

  constructor({ engine, reads, status, tables, clusterName }: SessionDependencies) {
    this.#engine = engine;
    this.#reads = reads;
    this.#status = status;
    this.#clusterName = clusterName;
    this.#waiters = new SessionWaiters(tables);
    this.#readCauses = new ReadCauses(engine);
    this.#writeCauses = new WriteCauses(engine);
  }

  /**
   * Runs the handler of an operation that accesses keys, in the session that `options.session` names.
   * @throws `SESSION_INVALID`, `SESSION_BEHIND`, `BUCKET_UNKNOWN`; the handler has not run in these cases
   */
  run<C extends SessionCaller>(
    operation: OperationSpec,
    caller: C,
    args: readonly unknown[],
    options: Options,
    handle: (caller: C, args: readonly unknown[], options: Options) => MaybePromise<Reply>,
  ): MaybePromise<Reply> {
    const session = this.#parse(options.session);
    const bucket = this.#engine.bucket(getBucket(options));
    const { name, policy } = bucket;
    const isWrite = operation.access === 'write';
    const extend = (reply: Reply): MaybePromise<Reply> => {
      const call = { operation, args, written: isWrite ? listWrittenDots(reply) : [] };
      return this.#extendReply(reply, session, bucket, call, caller);
    };
    const execute = (): MaybePromise<Reply> => {
      const call = (): MaybePromise<Reply> => handle(caller, args, options);
      const reply = isWrite && !policy.usesConsensus ? this.#writeAfter(session, name, call) : call();
      // The changes that a stream delivers do not extend the session.
      if (operation.httpStream) return reply;
      return reply instanceof Promise ? reply.then(extend) : extend(reply);
    };
    // A leader orders each write after all earlier ones. Such a write must wait only if it could otherwise
    // overtake a waiting call.
    const isOrderedByLeader = isWrite && policy.usesConsensus && this.#waiters.isEmpty;
    if (isOrderedByLeader || options.consistency !== undefined) return execute();
    return this.#whenCaughtUp(session, name, options.session?.length ?? 0, caller, execute);
  }

  /** Formats a session that was merged from the replies of several shards. A long token is pruned. */
  formatMerged(session: Session, { auth }: SessionCaller): string {
    return limitToken(
      this.#format(session, (bucket) => mayUse(auth, bucket)),
      MAX_WIRE_TOKEN_LENGTH,
    );
  }

  /** Returns a token for every write that this peer has now. */
  getPeerToken(): string {
    const buckets = this.#engine.buckets();
    const rows = buckets.flatMap((bucket) => this.#listRows(bucket, bucket.vector));
    const session = { cluster: this.#cluster, isPruned: buckets.some(hasManyWriters), rows: new Map() };
    return limitToken(this.#format(addRows(session, rows), () => true));
  }

  onChanges(list: ChangeList): void {
    this.#readCauses.recordChanges(list);
    this.#waiters.notify();
  }

  onCopyChange({ bucket, after }: CopyChange): void {
    this.#waiters.notify();
    if (after !== undefined) return;
    this.#stable.delete(bucket);
    this.#durable.delete(bucket);
    this.#readCauses.forget(bucket);
  }

  onClose(): void {
    this.#waiters.rejectAll(this.#engine.closedError as RumeurError);
  }

  #parse(token = ''): Session {
    const cached = this.#parsed.get(token);
    const session = cached ?? parseSession(token);
    this.#checkCluster(session);
    if (!cached && token.length <= MAX_TOKEN_LENGTH) this.#parsed.set(token, session);
    return session;
  }

  /** The hash of the cluster name and the generation. A rebuild has lost writes that older tokens name. */
  get #cluster(): string {
    const generation = this.#engine.inspector.generation?.id ?? '';
    if (this.#hashed?.generation !== generation)
      this.#hashed = { generation, hash: hashText(this.#clusterName + generation) };
    return this.#hashed.hash;
  }

  #checkCluster({ cluster }: Session): void {
    if (cluster === '' || cluster === this.#cluster) return;
    if (this.#engine.inspector.isUnjoined && this.#status.readiness().sync !== undefined)
      throw new RumeurError('SESSION_BEHIND', 'this peer has not joined its cluster yet', {
        hint: 'retry, or use another peer',
      });
    throw createInvalidSessionError('belongs to a cluster with another name, or predates a rebuild');
  }

  /**
   * Runs a write that depends on the session. Readers infer the earlier writes of this peer by themselves.
   */
  #writeAfter(session: Session, name: BucketName, write: () => MaybePromise<Reply>): MaybePromise<Reply> {
    const { writerId } = this.#engine.inspector;
    const rows = [...session.rows.values()].filter((row) => row.bucket === name && row.writerId !== writerId);
    if (rows.length === 0) return write();
    const stable = this.#getStable(this.#engine.bucket(name));
    // Without members, `stable` also counts the writes that were only sent to the neighbours.
    const isExact = this.#engine.inspector.members().length > 0;
    const unstable = rows.filter(
      (row) => !isExact || subtract(row.seqs, stable.get(row.writerId)).length > 0,
    );
    const causes = new VersionVector(unstable.map((row) => [row.writerId, row.seqs]));
    return causes.size === 0 ? write() : this.#writeCauses.run(name, causes, stable, write);
  }

  #whenCaughtUp<T>(
    session: Session,
    bucket: string,
    tokenLength: number,
    caller: SessionCaller,
    action: () => MaybePromise<T>,
  ): MaybePromise<T> {
    const request = {
      bucket,
      callerId: caller.auth.callerId,
      weight: Math.ceil(tokenLength / MAX_TOKEN_LENGTH),
      isReady: this.#createReadyCheck(session, bucket),
      getSignal: () => caller.signal ?? caller.disconnectSignal?.(),
    };
    return this.#waiters.run(request, action);
  }

  /** The check remembers one missing write, so that repeating it costs the same for a token of any length. */
  #createReadyCheck(session: Session, bucket: string): () => boolean {
    let missing: Dot | undefined;
    return () => {
      // This peer may join a generation while the call waits.
      this.#checkCluster(session);
      const error = findCopyError(this.#engine, bucket as BucketName);
      const { vector } = this.#engine.bucket(bucket);
      if (error) throw error;
      if (!missing || vector.covers(missing)) missing = findMissingWrite(session, bucket, vector);
      if (missing) return false;
      // Every member has the pruned writes. A new peer has them after its first sync.
      return !session.isPruned || (this.#hasSynced ||= this.#status.readiness().sync === undefined);
    };
  }

  #extendReply(
    reply: Reply,
    session: Session,
    before: BucketState,
    call: CompletedCall,
    { auth }: SessionCaller,
  ): MaybePromise<Reply> {
    const { name } = before;
    // The call has succeeded, so a handover since then must not make it throw.
    const isServing = findCopyError(this.#engine, name) === undefined;
    const bucket = isServing ? this.#engine.bucket(name) : before;
    const rows = this.#listRows(bucket, isServing ? this.#findDependencies(call, bucket) : bucket.vector);
    const added = rows.filter((row) => findUnseen(session, row).length > 0);
    const isPruned = session.isPruned || hasManyWriters(bucket);
    if (added.length === 0 && isPruned === session.isPruned) return reply;
    const token = this.#format(
      addRows({ cluster: this.#cluster, isPruned, rows: session.rows }, added),
      (other) => mayUse(auth, other),
    );
    const extended = Object.assign({ session: limitToken(token, MAX_WIRE_TOKEN_LENGTH) }, reply);
    return andThen(this.#whenDurable(name, added, call), () => extended);
  }

  #findDependencies(call: CompletedCall, bucket: BucketState): VersionVector {
    if (bucket.policy.usesConsensus) {
      const dots = new VersionVector();
      for (const dot of [this.#engine.consensusState(bucket.name).position, ...call.written])
        if (dot && dot.seq > 0) dots.add(dot.writerId, 1, dot.seq);
      return dots;
    }
    // The call has succeeded, so a store that has failed since then must not make it throw.
    if (this.#engine.state.error) return bucket.vector;
    const collected = hasManyWriters(bucket) ? undefined : bucket.gcWatermark;
    const readCell = (key: string): Cell => this.#reads.reader.cell(bucket, key);
    return findDependencies(call, bucket, this.#readCauses, readCell, collected);
  }

  #listRows(bucket: BucketState, dots: VersionVector): SessionRow[] {
    const needed = hasManyWriters(bucket) ? dots.minus(this.#getStable(bucket)) : dots;
    const rows: SessionRow[] = [];
    for (const [writerId, seqs] of needed.entries()) rows.push({ bucket: bucket.name, writerId, seqs });
    return rows;
  }

  #format(session: Session, mayPrune: (bucket: string) => boolean): string {
    const token = formatSession(session);
    if (token.length <= MAX_EXACT_LENGTH) return token;
    const { placement } = this.#engine;
    const findUnneeded = ({ bucket, writerId, seqs }: SessionRow): Intervals => {
      const name = bucket as BucketName;
      if (placement.catalog.isDeleted(parseStoredName(name))) return seqs;
      if (isSystemBucket(name) || !mayPrune(name)) return NO_INTERVALS;
      const isServing = placement.getCopyState(name) === 'serving';
      return (isServing ? this.#getStable(this.#engine.bucket(name)) : this.#getRemoteStable(name)).get(
        writerId,
      );
    };
    return formatSession(pruneSession(session, findUnneeded));
  }

  /**
   * Returns the writes that every member has. The result only grows, so that tokens stay short when a new
   * member joins.
   */
  #getStable(bucket: BucketState): VersionVector {
    const stable = getOrCreate(this.#stable, bucket.name, () => ({
      dots: bucket.gcWatermark.clone(),
      refreshAt: 0,
    }));
    const now = performance.now();
    if (now >= stable.refreshAt) {
      stable.refreshAt = now + STABLE_REFRESH_MS;
      stable.dots.merge(this.#engine.inspector.findStableWrites(bucket));
    }
    return stable.dots;
  }

  /** Without this, a token would keep a row for each shard that its session has ever used. */
  #getRemoteStable(name: BucketName): VersionVector {
    const cached = this.#remoteStable.get(name);
    if (cached && performance.now() < cached.refreshAt) return cached.dots;
    const dots = this.#engine.inspector.findAnnouncedWrites(name);
    this.#remoteStable.set(name, { dots, refreshAt: performance.now() + STABLE_REFRESH_MS });
    return dots;
  }

  /**
   * Waits until the writes of this peer among `rows` are durable. A read can see a write before its flush. If
   * a crash then lost that write, no peer could ever serve the session again.
   */
  #whenDurable(bucket: BucketName, rows: readonly SessionRow[], call: CompletedCall): MaybePromise<void> {
    const { writerId } = this.#engine.inspector;
    const seq = highest(rows.find((row) => row.writerId === writerId)?.seqs ?? NO_INTERVALS);
    const durable = this.#durable.get(bucket);
    if (seq <= (durable?.writerId === writerId ? durable.seq : 0)) return;
    const record = (): void => void this.#durable.set(bucket, { writerId, seq });
    if (call.written.some((dot) => dot?.writerId === writerId && dot.seq === seq)) return record();
    // A write without ops resolves after all earlier writes. Reads must continue if the disk fails or stalls.
    const flushed = this.#engine.write(bucket, [], () => undefined).catch(() => undefined);
    return waitAtMost(flushed, MAX_SESSION_WAIT_MS).then(record);
  }
}

function findMissingWrite({ rows }: Session, name: string, vector: VersionVector): Dot | undefined {
  for (const { bucket, writerId, seqs } of rows.values()) {
    const seq = bucket === name ? highest(subtract(seqs, vector.get(writerId))) : 0;
    if (seq > 0) return { writerId, seq };
  }
  return undefined;
}

const hasManyWriters = ({ vector }: BucketState): boolean => vector.size > MAX_EXACT_WRITERS;

/** Pruning reveals whether a write exists, so it must skip the buckets that the caller may not use. */
const mayUse = (auth: SessionCaller['auth'], bucket: string): boolean =>
  auth.isAllowed('read', bucket, SOME_KEY) || auth.isAllowed('write', bucket, SOME_KEY);
