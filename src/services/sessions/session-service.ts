import { randomInt } from 'node:crypto';
import QuickLRU from 'quick-lru';
import { waitAtMost } from '../../contract/abort.js';
import { andThen, type MaybePromise } from '../../contract/maybe-promise.js';
import type { OperationSpec, Reply } from '../../contract/operation.js';
import { getBucket, type Options } from '../../contract/shared-options.js';
import { getOrCreate } from '../../model/base/collections.js';
import type { RumeurError } from '../../model/base/errors.js';
import { type BucketName, isSystemBucket } from '../../model/base/ids.js';
import type { TableRegistry } from '../../model/base/table-registry.js';
import type { Cell } from '../../model/cell.js';
import { type Access, type Keys, SOME_KEY } from '../../model/security/grant.js';
import type { Dot } from '../../model/vector/dot.js';
import { highest, type Intervals, NO_INTERVALS, subtract } from '../../model/base/intervals.js';
import {
  addRows,
  coversBucket,
  createCoarseRow,
  formatSession,
  isCoarse,
  isPruned,
  listWitnesses,
  MAX_TOKEN_LENGTH,
  MAX_WIRE_TOKEN_LENGTH,
  pruneSession,
  type Session,
  type SessionRow,
  toShortId,
  toToken,
} from '../../model/base/session-token.js';
import { listUnseen } from '../../model/base/sessions/session-state.js';
import { VersionVector } from '../../model/vector/version-vector.js';
import type { BucketState } from '../../replica/core/bucket-state.js';
import type { ChangeList } from '../../replica/core/inputs-and-effects.js';
import type { Engine, EngineListener } from '../../runtime/engine.js';
import type { QueryResult } from '../diagnostics/cluster-query.js';
import type { ReaderProvider } from '../kv/reads/reader-provider.js';
import type { StatusService } from '../status/status-service.js';
import { type CompletedCall, findDependencies, listWrittenDots, NO_CAUSES } from './call-dependencies.js';
import { CoarseBarriers } from './coarse-barriers.js';
import { recordDeparture } from './departures.js';
import {
  type CallerSession,
  CONNECTION_SESSION,
  findCallerSession,
  findMissingWrite,
  formatRequest,
  hasWrite,
  parseRequest,
  type SessionRequest,
} from './session-request.js';
import { StableWrites, type StableView } from './stable-writes.js';
import { TokenScope } from './token-scope.js';
import { ReadCauses } from './read-causes.js';
import { stampRows, stampScan } from './row-stamps.js';
import { MAX_SESSION_WAIT_MS, SessionWaiters } from './session-waiters.js';
import { WriteCauses } from './write-causes.js';
import type { CopyChange } from '../../model/placement/placement-view.js';
import { parseStoredName, toUserName } from '../../model/placement/stored-names.js';
import { findCopyError } from '../kv/reads/find-copy-error.js';

/** A longer token is pruned. The rest of `MAX_TOKEN_LENGTH` leaves room for the rows of concurrent calls. */
const MAX_EXACT_LENGTH = 1_200;
/** If a call depends on more writer ids than this, its token omits the writes that every member has. */
const MAX_EXACT_WRITERS = 32;
/** This many rows fit in a token, even with the longest bucket names. */
const MIN_ROWS_PER_TOKEN = 16;
/** How long the service reuses its view of the writes that every member has, in milliseconds. */
const STABLE_REFRESH_MS = 1_000;
const MAX_CACHED_TOKENS = 128;
/** How long a call with a coarse row waits. A status query takes up to 4 seconds if a peer is silent. */
const MAX_COARSE_WAIT_MS = 5_000;
const MAX_COARSE_ID = 2 ** 40;

/** The part of a `Caller` that sessions use. */
export interface SessionCaller {
  readonly auth: {
    readonly callerId?: string | undefined;
    isAllowed(access: Access, bucket: string, keys: Keys): boolean;
  };
  readonly session?: CallerSession | undefined;
  readonly signal?: AbortSignal | undefined;
  disconnectSignal?(): AbortSignal;
}

interface SessionCall<R> extends Pick<CompletedCall, 'operation' | 'args'> {
  readonly caller: SessionCaller;
  /** The session of the caller's connection, if the call belongs to it. */
  readonly callerSession: CallerSession | undefined;
  readonly request: SessionRequest;
  readonly bucket: BucketState;
  readonly handle: () => MaybePromise<R>;
}

export interface SessionDependencies {
  readonly engine: Engine;
  readonly reads: ReaderProvider;
  readonly status: StatusService;
  readonly tables: TableRegistry;
  readonly clusterName: string;
  readonly queryVectors: () => Promise<QueryResult>;
  readonly wallClock: () => number;
}

/**
 * Gives calls their session guarantees. A call runs once this peer has the session's writes in the call's
 * bucket, and its reply carries the extended token. A plain client's call extends the session of its connection
 * instead. The service keeps no state for a session.
 *
 * A token is untrusted, and is only compared with the local version vector. It never advances the clock,
 * because a new write always gets a later timestamp than the stored write that it replaces.
 */
export class SessionService implements EngineListener {
  readonly #engine: Engine;
  readonly #reads: ReaderProvider;
  readonly #scope: TokenScope;
  readonly #barriers: CoarseBarriers;
  readonly #waiters: SessionWaiters;
  readonly #readCauses: ReadCauses;
  readonly #writeCauses: WriteCauses;
  readonly #parsed = new QuickLRU<string, SessionRequest>({ maxSize: MAX_CACHED_TOKENS });
  /** A long token is needed again only by the other shards of its call. */
  readonly #parsedLong = new QuickLRU<string, SessionRequest>({ maxSize: 1 });
  /** For each bucket, the writes that a new write need not record as its causes. */
  readonly #stable = new Map<string, { readonly dots: VersionVector; refreshAt: number }>();
  readonly #stableWrites: StableWrites;
  /** For each bucket, the last write of this peer that is known to be durable. */
  readonly #durable = new Map<BucketName, Dot>();
  /** Whether a token names this peer as the witness of a scan. */
  #hasCoveredScan = false;

  constructor({ engine, reads, status, tables, clusterName, queryVectors, wallClock }: SessionDependencies) {
    this.#engine = engine;
    this.#reads = reads;
    this.#scope = new TokenScope(engine, status, clusterName);
    this.#barriers = new CoarseBarriers(engine, queryVectors, wallClock);
    this.#stableWrites = new StableWrites(engine, queryVectors, wallClock);
    this.#waiters = new SessionWaiters(tables);
    this.#readCauses = new ReadCauses(engine);
    this.#writeCauses = new WriteCauses(engine);
  }

  /**
   * Runs the handler of an operation that accesses keys, in the session that `options.session` names.
   * @throws `SESSION_INVALID`, `SESSION_BEHIND`, `BUCKET_UNKNOWN`; the handler has not run in these cases
   */
  run<C extends SessionCaller, R extends Reply>(
    operation: OperationSpec,
    caller: C,
    args: readonly unknown[],
    options: Options,
    handle: (caller: C, args: readonly unknown[], options: Options) => MaybePromise<R>,
  ): MaybePromise<R> {
    const callerSession = findCallerSession(caller, options);
    const request = callerSession?.getRequest(getBucket(options)) ?? this.#parse(options.session);
    const isRecognized = this.#scope.recognizes(request.session);
    const bucket = this.#engine.bucket(getBucket(options));
    const call: SessionCall<R> = {
      operation,
      args,
      caller,
      callerSession,
      request,
      bucket,
      handle: () => handle(caller, args, options),
    };
    // A stale read gives up the guarantees, and a linearizable read has its own barrier.
    if (options.consistency !== undefined) return this.#execute(call);
    // A call must not overtake a waiting one.
    if (!isRecognized || !this.#waiters.isEmpty) return this.#executeWhenReady(call);
    // A leader orders each write after all earlier ones.
    if (operation.access === 'write' && bucket.policy.usesConsensus) return this.#execute(call);
    return this.#isPlainAndReady(request, bucket) ? this.#execute(call) : this.#executeWhenReady(call);
  }

  /** A shortcut for `#createReadyCheck`, which nearly all calls of a plain client pass. */
  #isPlainAndReady({ session, coarseRows, plainWaitMs }: SessionRequest, bucket: BucketState): boolean {
    if (plainWaitMs === undefined || coarseRows.length > 0) return false;
    if (findCopyError(this.#engine, bucket.name)) return false;
    return !findMissingWrite(session, bucket.name, bucket.vector);
  }

  #executeWhenReady<R extends Reply>(call: SessionCall<R>): MaybePromise<R> {
    const { caller, request } = call;
    const { name } = call.bucket;
    const coarseRows = request.coarseRows.filter((row) => coversBucket(row, name));
    const coarseWaitMs = coarseRows.length > 0 ? MAX_COARSE_WAIT_MS : undefined;
    const wait = {
      bucket: name,
      callerId: caller.auth.callerId,
      weight: Math.ceil(request.text.length / MAX_TOKEN_LENGTH),
      waitMs: request.plainWaitMs ?? coarseWaitMs,
      isReady: this.#createReadyCheck(request, name, coarseRows),
      onTimeout: () => this.#scope.rejectIfForeign(request.session),
      getSignal: () => caller.signal ?? caller.disconnectSignal?.(),
    };
    return this.#waiters.run(wait, () => this.#execute(call));
  }

  #execute<R extends Reply>(call: SessionCall<R>): MaybePromise<R> {
    const { operation, request, bucket, handle } = call;
    const isGossipWrite = operation.access === 'write' && !bucket.policy.usesConsensus;
    const recordsCauses = isGossipWrite && request.plainWaitMs === undefined;
    const reply = recordsCauses ? this.#writeAfter(request, bucket.name, handle) : handle();
    // The changes that a stream delivers do not extend the session.
    if (operation.httpStream) return reply;
    if (reply instanceof Promise) return reply.then((settled) => this.#extend(call, settled));
    return this.#readsNothingNew(call) ? reply : this.#extend(call, reply);
  }

  /** Adds the writes that a call has made or read to its session. */
  #extend<R extends Reply>(call: SessionCall<R>, reply: R): MaybePromise<R> {
    const { operation, args, caller, callerSession, request, bucket } = call;
    const completed = {
      operation,
      args,
      written: operation.access === 'write' ? listWrittenDots(reply) : [],
    };
    const blindWrite = callerSession && this.#findOwnBlindWrite(completed, bucket);
    if (blindWrite) {
      this.#markDurable(bucket.name, blindWrite);
      callerSession.recordWrite(bucket.name, blindWrite, () => this.#listNewRows(request, bucket, completed));
      return reply;
    }
    const added = this.#listNewRows(request, bucket, completed);
    if (added.length === 0) return reply;
    return andThen(this.#whenDurable(bucket.name, added, completed), () => {
      if (!callerSession) return this.#addToken(reply, request.session, added, caller);
      callerSession.record(added);
      return reply;
    });
  }

  /** Returns the options for one shard of a call, without the rows of other shards. Pass the replies to `merge`. */
  narrow(options: Options, bucket: string): Options {
    if (options.session === undefined || options.session === CONNECTION_SESSION) {
      return { ...options, bucket };
    }
    const { session, plainWaitMs } = this.#parse(options.session);
    const rows = [...session.rows.values()].filter((row) => coversBucket(row, bucket));
    return { ...options, bucket, session: formatRequest(formatSession(session, rows), plainWaitMs) };
  }

  /** Merges the tokens that several holders have returned for the session in `options`. */
  merge(caller: SessionCaller, options: Options, tokens: readonly string[]): Pick<Reply, 'session'> {
    if (tokens.length === 0) return {};
    const received = tokens.map((token) => this.parse(token));
    const rows = received.flatMap((part) => [...part.rows.values()]);
    const callerSession = findCallerSession(caller, options);
    if (callerSession) {
      callerSession.record(rows);
      return {};
    }
    const { session } = this.#parse(options.session);
    const merged = addRows({ cluster: this.#scope.cluster, rows: session.rows }, rows);
    return { session: this.#format(merged, caller) };
  }

  /**
   * Extends a token by everything that a scan will still read in a bucket. A streamed response needs this,
   * because it sends its token first.
   * @param routed the stored buckets that the scan may read at other peers
   */
  coverLaterPages(token: string, bucket: string, routed: readonly BucketName[]): string {
    const { inspector, placement } = this.#engine;
    const copies = routed.flatMap((name) => placement.listCopies(name));
    const holders = new Set(copies.map(({ peer }) => peer));
    const records = inspector.listAnnouncements().filter(({ peer }) => holders.has(peer));
    const holderWriterIds = records.flatMap((record) => record.writerIds.slice(0, 1));
    const witnesses = [inspector.scanWitness, ...holderWriterIds];
    this.#hasCoveredScan = true;
    // A random id makes the row unique, so that no peer reuses its cached result for an earlier scan.
    const id = randomInt(1, MAX_COARSE_ID);
    const row = createCoarseRow(`${toUserName(bucket)}@*`, witnesses.map(toShortId), [id, id]);
    const stamp = stampScan(this.#engine, records);
    const { session } = this.#parse(token);
    return toToken(addRows({ ...session, cluster: this.#scope.cluster }, [{ ...row, stamp }]));
  }

  /** Returns a token for every write that this peer has now. */
  getPeerToken(): string {
    const buckets = this.#engine.buckets();
    const rows = buckets.flatMap((bucket) =>
      stampRows(this.#engine, bucket, bucket.vector, this.#listRows(bucket, bucket.vector)),
    );
    const session = addRows({ cluster: this.#scope.cluster, rows: new Map() }, rows);
    return this.#format(session, { auth: { isAllowed: () => true } }, MAX_TOKEN_LENGTH);
  }

  /** Keeps the tokens of this peer's scans usable after it has left. Refuse new writes first. */
  async depart(): Promise<void> {
    const { inspector } = this.#engine;
    if (!this.#hasCoveredScan || inspector.linkCount === 0) return;
    await recordDeparture(this.#engine, inspector.scanWitness);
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

  /** Like `parseSession`, but faster for a token that this peer has just issued. */
  parse(token: string): Session {
    return this.#parse(token).session;
  }

  /** The field `cluster` of the tokens that this peer issues. */
  get cluster(): string {
    return this.#scope.cluster;
  }

  #parse(text = ''): SessionRequest {
    const cache = text.length <= MAX_TOKEN_LENGTH ? this.#parsed : this.#parsedLong;
    const cached = cache.get(text);
    if (cached) return cached;
    const request = parseRequest(text);
    cache.set(text, request);
    return request;
  }

  /**
   * Runs a write that depends on the session. Readers infer the earlier writes of this peer by themselves.
   */
  #writeAfter<R extends Reply>(
    { session, coarseRows }: SessionRequest,
    name: BucketName,
    write: () => MaybePromise<R>,
  ): MaybePromise<R> {
    const { writerId } = this.#engine.inspector;
    const bucket = this.#engine.bucket(name);
    // A coarse row may represent any write that this peer has.
    const isCoarseBucket = coarseRows.some((row) => !isPruned(row) && coversBucket(row, name));
    const seen = isCoarseBucket ? this.#listRows(bucket, bucket.vector) : [...session.rows.values()];
    const rows = seen.filter((row) => row.bucket === name && row.writerId !== writerId);
    if (rows.length === 0) return write();
    const stable = this.#getStable(bucket);
    // Without members, `stable` also counts the writes that were only sent to the neighbours.
    const isExact = this.#engine.inspector.members().length > 0;
    const hasUnstableWrites = (row: SessionRow): boolean =>
      subtract(row.seqs, stable.get(row.writerId)).length > 0;
    const unstable = isExact ? rows.filter(hasUnstableWrites) : rows;
    const causes = new VersionVector(unstable.map((row) => [row.writerId, row.seqs]));
    return causes.size === 0 ? write() : this.#writeCauses.run(name, causes, stable, write);
  }

  /** The check remembers one missing write, so that repeating it costs the same for a token of any length. */
  #createReadyCheck(
    { session, plainWaitMs }: SessionRequest,
    name: BucketName,
    coarseRows: readonly SessionRow[],
  ): () => boolean {
    const needsCauses = plainWaitMs === undefined && session.rows.size > 0;
    let missing: Dot | undefined;
    return () => {
      // This peer may join a cluster or a generation while the call waits.
      if (!this.#scope.recognizes(session)) return false;
      const error = findCopyError(this.#engine, name);
      const bucket = this.#engine.bucket(name);
      if (error) throw error;
      // Search the session again only after the write that was missing last time has arrived.
      if (missing && !bucket.vector.covers(missing)) return false;
      missing = findMissingWrite(session, name, bucket.vector);
      if (missing) return false;
      // A write does not record the causes that every member has, and this peer may not have them yet.
      if (needsCauses && this.#scope.isFetching) return false;
      if (coarseRows.some((row) => this.#mustCatchUp(row))) return false;
      // Check every row, so that their queries start together.
      const blocking = coarseRows.filter((row) => !this.#barriers.isPassed(row, bucket));
      return blocking.length === 0;
    };
  }

  /** A witness of a pruned row relies on its own store, which may have lost writes before the start. */
  #mustCatchUp(row: SessionRow): boolean {
    if (this.#scope.isCaughtUp) return false;
    return isPruned(row) && listWitnesses(row).includes(toShortId(this.#engine.peerId));
  }

  #findStableView(): StableView | undefined {
    const { view } = this.#stableWrites;
    // This peer would reject its own token.
    if (view && this.#mustCatchUp(view.row)) return undefined;
    return view;
  }

  /** Returns the write of a call that has made exactly one, at this peer, without reading the key. */
  #findOwnBlindWrite({ operation, written }: CompletedCall, { name, policy }: BucketState): Dot | undefined {
    if (written.length !== 1 || operation.resource !== 'key') return undefined;
    // Such a call depends on the whole bucket, including later writes that are not durable yet.
    if (policy.storesSetMembers || findCopyError(this.#engine, name)) return undefined;
    const { writerId } = this.#engine.inspector;
    const [write] = written;
    return write?.writerId === writerId ? { writerId, seq: write.seq } : undefined;
  }

  /** Lists the writes that a call has made or read, and that its session lacks. */
  #listNewRows(
    { session, plainWaitMs }: SessionRequest,
    before: BucketState,
    call: CompletedCall,
  ): SessionRow[] {
    const { name } = before;
    // The call has succeeded, so a handover since then must not make it throw.
    const isServing = findCopyError(this.#engine, name) === undefined;
    const bucket = isServing ? this.#engine.bucket(name) : before;
    // The leader may acknowledge a write before it reaches the vector of a leaving copy.
    const isLeavingLeaderBucket =
      bucket.policy.usesConsensus && this.#engine.placement.getCopyState(name) === 'leaving';
    const isPlain = plainWaitMs !== undefined;
    const isReadable = isServing || isLeavingLeaderBucket;
    const dots = isReadable ? this.#findDependencies(call, bucket, isPlain) : bucket.vector;
    const unseen = listUnseen(session, this.#listRows(bucket, dots));
    return stampRows(this.#engine, bucket, dots, unseen);
  }

  /** A shortcut for the most frequent call: a plain client's read of one key whose entries the session already has. */
  #readsNothingNew({ operation, args, request, bucket }: SessionCall<Reply>): boolean {
    const [key] = args;
    const { name, policy } = bucket;
    if (request.plainWaitMs === undefined) return false;
    if (operation.access !== 'read' || typeof key !== 'string' || operation.resource === 'range') {
      return false;
    }
    if (policy.usesConsensus || policy.storesSetMembers || this.#engine.state.error) return false;
    const cell = this.#reads.reader.cell(bucket, key);
    // An absent key depends on the collected tombstones.
    if (cell.length === 0) return false;
    return cell.every((entry) => hasWrite(request.session, name, entry));
  }

  #addToken<R extends Reply>(reply: R, session: Session, added: SessionRow[], caller: SessionCaller): R {
    const next = addRows({ cluster: this.#scope.cluster, rows: session.rows }, added);
    return Object.assign({ session: this.#format(next, caller) }, reply);
  }

  #findDependencies(call: CompletedCall, bucket: BucketState, isPlain: boolean): VersionVector {
    if (bucket.policy.usesConsensus) {
      const dots = new VersionVector();
      for (const dot of [this.#engine.consensusState(bucket.name).position, ...call.written]) {
        if (dot && dot.seq > 0) dots.add(dot.writerId, 1, dot.seq);
      }
      return dots;
    }
    // The call has succeeded, so a store that has failed since then must not make it throw.
    if (this.#engine.state.error) return bucket.vector;
    const readCell = (key: string): Cell => this.#reads.reader.cell(bucket, key);
    return findDependencies(call, bucket, isPlain ? NO_CAUSES : this.#readCauses, readCell);
  }

  /** Returns a view if the rows of one call must be pruned at once, however short its token is. */
  #findViewForImmediatePruning(
    { name, policy, vector }: BucketState,
    dots: VersionVector,
  ): StableView | undefined {
    if (dots.size > MAX_EXACT_WRITERS) return this.#findStableView();
    const { inspector, placement } = this.#engine;
    if (dots.size === 0 || policy.usesConsensus) return undefined;
    const hasOnlyOwnWrites = dots.size === 1 && dots.get(inspector.writerId).length > 0;
    if (hasOnlyOwnWrites) return undefined;
    if (!placement.isPlaced(name)) {
      // The token cannot overflow if it has room for every writer in every bucket.
      const estimatedRows = vector.size * this.#engine.buckets().length;
      if (estimatedRows <= MIN_ROWS_PER_TOKEN) return undefined;
    }
    const view = this.#findStableView();
    const stable = view?.vectors.get(name);
    if (!view || !stable) return undefined;
    // A client may combine the rows of concurrent calls into a coarse row, whose writers must all answer.
    for (const [writerId] of dots.entries()) {
      const hasStableWrites = stable.get(writerId).length > 0;
      if (hasStableWrites && !view.writerIds.has(writerId)) return view;
    }
    return undefined;
  }

  #listRows(bucket: BucketState, dots: VersionVector): SessionRow[] {
    const { name } = bucket;
    const view = this.#findViewForImmediatePruning(bucket, dots);
    const stable = view?.vectors.get(name);
    const needed = stable ? dots.minus(stable) : dots;
    const shards = this.#engine.placement.catalog.findOwner(name)?.shards;
    const rows = view && stable ? [view.row] : [];
    for (const [writerId, seqs] of needed.entries()) rows.push({ bucket: name, shards, writerId, seqs });
    return rows;
  }

  /** Prunes a token that is long or coarse. */
  #format(session: Session, caller: SessionCaller, maxLength = MAX_WIRE_TOKEN_LENGTH): string {
    const rows = [...session.rows.values()];
    const token = formatSession(session, rows);
    if (token.length > MAX_EXACT_LENGTH || rows.some(isCoarse)) {
      return toToken(this.prune(session, caller), maxLength);
    }
    // The token of an empty session names no cluster.
    if (rows.length > 0) {
      this.#parsed.set(token, { text: token, session, coarseRows: [], plainWaitMs: undefined });
    }
    return token;
  }

  /** Replaces the writes that every member has, and those of deleted buckets, with a pruned row. */
  prune(session: Session, { auth }: SessionCaller): Session {
    const view = this.#findStableView();
    if (!view) return session;
    return pruneSession(session, view.row, (row): Intervals => {
      const name = row.bucket as BucketName;
      if (isCoarse(row)) return this.#canReplace(row, view) ? row.seqs : NO_INTERVALS;
      if (this.#engine.placement.catalog.isDeleted(parseStoredName(name))) return row.seqs;
      if (isSystemBucket(name) || !mayUse(auth, name)) return NO_INTERVALS;
      return view.vectors.get(name)?.get(row.writerId) ?? NO_INTERVALS;
    });
  }

  /** Whether the pruned row of `view` covers another coarse row. */
  #canReplace(row: SessionRow, view: StableView): boolean {
    // Rows with the same witnesses merge by themselves.
    if (row.writerId === view.row.writerId) return false;
    // The interval of a pruned row ends with the time of its pruning, so this compares two times.
    if (isPruned(row) && highest(row.seqs) <= highest(view.row.seqs)) {
      const witnesses = new Set(listWitnesses(row));
      if (listWitnesses(view.row).every((id) => witnesses.has(id))) return true;
    }
    return this.#barriers.isStable(row, view.vectors);
  }

  /**
   * Returns the writes that every member has. The result only grows, so that causes stay short when a new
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

  /**
   * Waits until the writes of this peer among `rows` are durable. A read can see a write before its flush. If
   * a crash then lost that write, no peer could ever serve the session again.
   */
  #whenDurable(bucket: BucketName, rows: readonly SessionRow[], call: CompletedCall): MaybePromise<void> {
    const { writerId } = this.#engine.inspector;
    const ownRow = rows.find((row) => row.writerId === writerId);
    if (!ownRow) return;
    const seq = highest(ownRow.seqs);
    if (this.#isDurable(bucket, { writerId, seq })) return;
    const record = (): void => this.#markDurable(bucket, { writerId, seq });
    // The call has already waited for the flush of its own write.
    if (call.written.some((dot) => dot?.writerId === writerId && dot.seq === seq)) {
      record();
      return;
    }
    // A write without ops resolves after all earlier writes. Reads must continue if the disk fails or stalls.
    const flushed = this.#engine.write(bucket, [], () => undefined).catch(() => undefined);
    return waitAtMost(flushed, MAX_SESSION_WAIT_MS).then(record);
  }

  #isDurable(bucket: BucketName, { writerId, seq }: Dot): boolean {
    const durable = this.#durable.get(bucket);
    return durable?.writerId === writerId && seq <= durable.seq;
  }

  #markDurable(bucket: BucketName, write: Dot): void {
    if (!this.#isDurable(bucket, write)) this.#durable.set(bucket, write);
  }
}

/** Pruning reveals whether a write exists, so it must skip the buckets that the caller may not use. */
const mayUse = (auth: SessionCaller['auth'], bucket: string): boolean =>
  auth.isAllowed('read', bucket, SOME_KEY) || auth.isAllowed('write', bucket, SOME_KEY);
