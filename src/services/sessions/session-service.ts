import QuickLRU from 'quick-lru';
import { waitAtMost } from '../../plumbing/async/abort.ts';
import { andThen, type MaybePromise } from '../../plumbing/async/maybe-promise.ts';
import type { Reply } from '../../contract/operation.ts';
import type { SpecWithTraits } from '../../contract/operations/operation-table.ts';
import { getBucket, type Options } from '../../contract/shared-options.ts';
import type { RumeurError } from '../../model/base/errors.ts';
import type { BucketName } from '../../model/base/ids.ts';
import { has, highest, within } from '../../model/base/intervals.ts';
import {
  addRows,
  createInvalidSessionError,
  formatSession,
  formatWithin,
  isRecent,
  MAX_ROW_AGE_MS,
  MAX_TOKEN_LENGTH,
  MAX_WIRE_TOKEN_LENGTH,
  parseSession,
  type Session,
  type SessionRow,
  toRowKey,
  toToken,
} from '../../model/base/session-token.ts';
import { listUnseen } from '../../model/base/sessions/session-state.ts';
import type { TableRegistry } from '../../model/base/table-registry.ts';
import type { CopyChange } from '../../model/placement/placement-view.ts';
import { stampMillis } from '../../model/timestamp.ts';
import type { Dot } from '../../model/vector/dot.ts';
import type { BucketState } from '../../replica/core/bucket-state.ts';
import type { ChangeList } from '../../replica/core/inputs-and-effects.ts';
import type { Engine, EngineListener } from '../../runtime/engine.ts';
import { findCopyError } from '../kv/reads/find-copy-error.ts';
import type { ReaderProvider } from '../kv/reads/reader-provider.ts';
import type { CatchUpState } from '../status/catch-up-state.ts';
import { CallRows, type CompletedCall, keepLaterTime, listWrittenDots } from './call-rows.ts';
import { MissingCauses } from './missing-causes.ts';
import {
  type CallerSession,
  CONNECTION_SESSION,
  findCallerSession,
  formatRequest,
  hasWrite,
  parseRequest,
  type SessionRequest,
} from './session-request.ts';
import { getWaitMs, MAX_ATTEMPT_MS, type WaitingCaller } from '../call-waits.ts';
import type { WaitingCalls } from '../waiting-calls.ts';
import { SessionWaiters } from './session-waiters.ts';
import { TokenScope } from './token-scope.ts';
import { WriteCauses } from './write-causes.ts';

const MAX_CACHED_TOKENS = 128;

/** The part of a `Caller` that sessions use. */
interface SessionCaller extends WaitingCaller {
  readonly auth: { readonly callerId?: string | undefined };
  readonly session?: CallerSession | undefined;
  readonly signal?: AbortSignal | undefined;
  disconnectSignal?(): AbortSignal;
}

interface SessionCall<R> extends Pick<CompletedCall, 'args'> {
  readonly operation: SpecWithTraits;
  options: Options;
  readonly caller: SessionCaller;
  /** The session of the caller's connection, if the call belongs to it. */
  readonly callerSession: CallerSession | undefined;
  readonly request: SessionRequest;
  readonly bucket: BucketState;
  readonly handle: (options: Options) => MaybePromise<R>;
}

export interface SessionDependencies {
  readonly engine: Engine;
  readonly reads: ReaderProvider;
  readonly catchUp: CatchUpState;
  readonly waitingCalls: WaitingCalls;
  readonly tables: TableRegistry;
  readonly clusterName: string;
  /** Logs that a token had no room for a write. */
  readonly onDrop: (warning: RumeurError) => void;
}

/**
 * Gives calls their session guarantees. A call runs once this peer has the session's recent writes in the call's
 * bucket, and its reply carries the extended token. A plain client's call extends the session of its connection
 * instead. The service keeps no state for a session.
 *
 * A token is untrusted, and is only compared with the local version vector and time. It never advances the
 * clock, because a new write always gets a later timestamp than the stored write that it replaces.
 */
export class SessionService implements EngineListener {
  readonly writeCauses: WriteCauses;
  readonly #engine: Engine;
  readonly #reads: ReaderProvider;
  readonly #scope: TokenScope;
  readonly #onDrop: SessionDependencies['onDrop'];
  readonly #waiters: SessionWaiters;
  readonly #missingCauses: MissingCauses;
  readonly #catchUp: CatchUpState;
  readonly #parsed = new QuickLRU<string, SessionRequest>({ maxSize: MAX_CACHED_TOKENS });
  /** A long token is needed again only by the other shards of its call. */
  readonly #parsedLong = new QuickLRU<string, SessionRequest>({ maxSize: 1 });
  /** For each bucket, the last write of this peer that is known to be durable. */
  readonly #durable = new Map<BucketName, Dot>();
  #lastDropLoggedAt = -Infinity;

  constructor({ engine, reads, catchUp, waitingCalls, tables, clusterName, onDrop }: SessionDependencies) {
    this.#engine = engine;
    this.#reads = reads;
    this.#catchUp = catchUp;
    this.#scope = new TokenScope(engine, catchUp, clusterName);
    this.#onDrop = onDrop;
    this.#waiters = new SessionWaiters(waitingCalls, tables);
    this.#missingCauses = new MissingCauses(engine);
    this.writeCauses = new WriteCauses(engine);
  }

  /**
   * Runs the handler of an operation that accesses keys, in the session that `options.session` names.
   * @param handle receives the options, with their deadline if the call has waited
   * @throws `SESSION_INVALID`, `SESSION_BEHIND`, `BUCKET_UNKNOWN`; the handler has not run in these cases
   */
  run<R extends Reply>(
    operation: SpecWithTraits,
    caller: SessionCaller,
    args: readonly unknown[],
    options: Options,
    handle: (options: Options) => MaybePromise<R>,
  ): MaybePromise<R> {
    const callerSession = findCallerSession(caller, options);
    const request = callerSession?.getRequest(getBucket(options)) ?? this.#parse(options.session);
    const isRecognized = this.#recognizes(request.session);
    const bucket = this.#engine.bucket(getBucket(options));
    const call: SessionCall<R> = { operation, args, options, caller, callerSession, request, bucket, handle };
    if (ignoresSession(call)) return this.#execute(call);
    // A call must not overtake a waiting one.
    if (!isRecognized || !this.#waiters.isEmpty) return this.#executeWhenReady(call);
    // A leader orders each write after all earlier ones.
    if (operation.access === 'write' && bucket.policy.usesConsensus) return this.#execute(call);
    return this.#isPlainAndReady(request, bucket) ? this.#execute(call) : this.#executeWhenReady(call);
  }

  /** A token whose rows have all ended is like a new one, so it fits any cluster. @throws `SESSION_INVALID` */
  #recognizes(session: Session): boolean {
    if (session.cluster === '' || this.#listRecentRows(session).length === 0) return true;
    return this.#scope.recognizes(session);
  }

  #listRecentRows({ rows }: Session): SessionRow[] {
    const now = this.#engine.now();
    return [...rows.values()].filter(({ time }) => isRecent(time, now));
  }

  /** Returns a row of the session that this peer must still wait for. */
  #findMissingRow({ rows }: Session, bucket: BucketState): SessionRow | undefined {
    for (const row of rows.values()) {
      if (row.bucket === bucket.name && this.#isMissing(row, bucket)) return row;
    }
    return undefined;
  }

  #isMissing({ writerId, seqs, time }: SessionRow, { vector }: BucketState): boolean {
    return !within(seqs, vector.get(writerId)) && isRecent(time, this.#engine.now());
  }

  /** A shortcut for `#createReadyCheck`, which nearly all calls of a plain client pass. */
  #isPlainAndReady({ session, isPlain }: SessionRequest, bucket: BucketState): boolean {
    if (!isPlain) return false;
    if (findCopyError(this.#engine, bucket.name)) return false;
    return !this.#findMissingRow(session, bucket);
  }

  #executeWhenReady<R extends Reply>(call: SessionCall<R>): MaybePromise<R> {
    const { caller, request } = call;
    const wait = {
      bucket: call.bucket.name,
      weight: Math.max(1, Math.ceil(request.text.length / MAX_TOKEN_LENGTH)),
      waitMs: getWaitMs(caller, call.options),
      isReady: this.#createReadyCheck(call),
      onTimeout: () => {
        if (!this.#recognizes(request.session)) this.#scope.rejectIfForeign();
      },
      getSignal: () => caller.signal ?? caller.disconnectSignal?.(),
    };
    return this.#waiters.run(call, wait, () => this.#execute(call));
  }

  /** The check remembers one missing row, so that repeating it costs the same for a token of any length. */
  #createReadyCheck(call: SessionCall<Reply>): () => boolean {
    const { session } = call.request;
    const { name } = call.bucket;
    const needsCatchUp = mustWaitForCatchUp(call);
    let isRecognized = this.#recognizes(session);
    let missing: SessionRow | undefined;
    return () => {
      // This peer may join a cluster or a generation while the call waits.
      isRecognized ||= this.#scope.recognizes(session);
      if (!isRecognized) return false;
      const error = findCopyError(this.#engine, name);
      const bucket = this.#engine.bucket(name);
      if (error) throw error;
      if (needsCatchUp && this.#catchUp.isPending) return false;
      if (missing && this.#isMissing(missing, bucket)) return false;
      missing = this.#findMissingRow(session, bucket);
      return missing === undefined;
    };
  }

  #execute<R extends Reply>(call: SessionCall<R>): MaybePromise<R> {
    const { operation, options, request, bucket, handle } = call;
    this.#rejectLostWrites(call);
    const isGossipWrite = operation.access === 'write' && !bucket.policy.usesConsensus;
    const recordsCauses = isGossipWrite && !request.isPlain;
    const reply = recordsCauses
      ? this.writeCauses.run(request.session, bucket, handle.bind(undefined, options))
      : handle(options);
    // The changes that a stream delivers do not extend the session.
    if (operation.httpStream) return reply;
    if (reply instanceof Promise) return reply.then((settled) => this.#extend(call, settled));
    return this.#readsNothingNew(call) ? reply : this.#extend(call, reply);
  }

  /** The vector of a recovered leader bucket covers its lost writes, so no call waits for them. */
  #rejectLostWrites(call: SessionCall<Reply>): void {
    const { request, bucket } = call;
    const { name, skippedIndexes } = bucket;
    // A plain client gives up lost writes.
    if (!skippedIndexes || request.isPlain || ignoresSession(call)) return;
    const { writerId, lost } = skippedIndexes;
    const isLost = (row: SessionRow): boolean =>
      row.bucket === name && row.writerId === writerId && has(lost, highest(row.seqs));
    if (this.#listRecentRows(request.session).some(isLost)) {
      throw createInvalidSessionError('has seen writes that a recovered leader bucket has lost');
    }
  }

  /** Adds the writes that a call has made or read to its session. */
  #extend<R extends Reply>(call: SessionCall<R>, reply: R): MaybePromise<R> {
    const { operation, args, callerSession, request, bucket } = call;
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
      if (!callerSession) return Object.assign({ session: this.#format(request.session, added) }, reply);
      callerSession.record(added);
      return reply;
    });
  }

  /** Returns the options for one shard of a call, without the rows of other shards. Pass the replies to `merge`. */
  narrow(options: Options, bucket: string): Options {
    if (options.session === undefined || options.session === CONNECTION_SESSION) {
      return { ...options, bucket };
    }
    const { session, isPlain } = this.#parse(options.session);
    const rows = [...session.rows.values()].filter((row) => row.bucket === bucket);
    return { ...options, bucket, session: formatRequest(formatSession(session, rows), isPlain) };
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
    return { session: this.#format(session, rows) };
  }

  /** Returns a token for the recent writes that this peer has now. */
  getPeerToken(): string {
    const rows = this.#engine.buckets().flatMap((bucket) => {
      const bucketRows = new CallRows(this.#engine, bucket);
      bucketRows.addBucket(true);
      return bucketRows.list();
    });
    return formatWithin({ cluster: this.#scope.cluster }, rows, MAX_TOKEN_LENGTH, this.reportDrop);
  }

  /** Fits the token of a reply in `MAX_TOKEN_LENGTH`, for a caller that keeps no rows of its own. */
  shorten(token: string): string {
    return token.length <= MAX_TOKEN_LENGTH ? token : toToken(parseSession(token), this.reportDrop);
  }

  /** Any client can cause this warning, so the peer logs it at most once in the lifetime of a row. */
  readonly reportDrop = (warning: RumeurError): void => {
    const now = performance.now();
    if (now - this.#lastDropLoggedAt < MAX_ROW_AGE_MS) return;
    this.#lastDropLoggedAt = now;
    this.#onDrop(warning);
  };

  onChanges(list: ChangeList): void {
    this.#missingCauses.recordChanges(list);
    this.#waiters.notify();
  }

  onCopyChange({ bucket, after }: CopyChange): void {
    this.#waiters.notify();
    if (after !== undefined) return;
    this.#durable.delete(bucket);
    this.#missingCauses.forget(bucket);
  }

  onClose(): void {
    this.#waiters.close(this.#engine.closedError as RumeurError);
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

  /** Returns the token of a session with more rows, and without those that have ended. */
  #format(before: Session, added: readonly SessionRow[]): string {
    const { hasDroppedWrites } = before;
    const header = { cluster: this.#scope.cluster, hasDroppedWrites, rows: new Map() };
    const session = addRows(header, [...this.#listRecentRows(before), ...added]);
    const token = formatWithin(session, [...session.rows.values()], MAX_WIRE_TOKEN_LENGTH);
    // The next call of the session probably brings this token back.
    if (token.length <= MAX_TOKEN_LENGTH && session.rows.size > 0) {
      this.#parsed.set(token, { text: token, session, isPlain: false });
    }
    return token;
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

  /** Lists the recent writes that a call has made or read, and that its session lacks. */
  #listNewRows(request: SessionRequest, before: BucketState, call: CompletedCall): SessionRow[] {
    const engine = this.#engine;
    const { name, policy } = before;
    const { access, resource } = call.operation;
    const withCauses = !request.isPlain;
    const copyState = engine.placement.getCopyState(name);
    const bucket = copyState === 'serving' ? engine.bucket(name) : before;
    // The call has succeeded, so a handover or a failure of the store since then must not make it throw.
    const isReadable = copyState === 'serving' && !engine.state.error;
    // The leader may acknowledge a write before it reaches the vector of a leaving copy.
    const hasLog = policy.usesConsensus && (copyState === 'serving' || copyState === 'leaving');
    const rows = new CallRows(engine, bucket);
    if (hasLog) {
      rows.addLog(call);
    } else if (!isReadable || resource === 'range' || policy.storesSetMembers) {
      rows.addBucket(access === 'write');
      if (isReadable && withCauses) rows.addCauses(this.#missingCauses.list(bucket));
    } else {
      rows.addKeys(call, (key) => this.#reads.reader.cell(bucket, key), withCauses);
    }
    const { session } = request;
    const unseen = listUnseen(session, rows.list());
    return unseen.map((row) => keepLaterTime(row, session.rows.get(toRowKey(row)), engine.now()));
  }

  /** A shortcut for the most frequent call: a plain client's read of one key whose entries are known or old. */
  #readsNothingNew({ operation, args, request, bucket }: SessionCall<Reply>): boolean {
    const [key] = args;
    const { name, policy } = bucket;
    if (!request.isPlain) return false;
    if (operation.access !== 'read' || typeof key !== 'string' || operation.resource === 'range') {
      return false;
    }
    if (policy.usesConsensus || policy.storesSetMembers || this.#engine.state.error) return false;
    for (const entry of this.#reads.reader.cell(bucket, key)) {
      if (hasWrite(request.session, name, entry)) continue;
      if (isRecent(stampMillis(entry.stamp), this.#engine.now())) return false;
    }
    return true;
  }

  /**
   * Waits until the writes of this peer among `rows` are durable. A read can see a write before its flush. If
   * a crash then lost that write, no peer could serve the session until the row has ended.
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
    return waitAtMost(flushed, MAX_ATTEMPT_MS).then(record);
  }

  #isDurable(bucket: BucketName, { writerId, seq }: Dot): boolean {
    const durable = this.#durable.get(bucket);
    return durable?.writerId === writerId && seq <= durable.seq;
  }

  #markDurable(bucket: BucketName, write: Dot): void {
    if (!this.#isDurable(bucket, write)) this.#durable.set(bucket, write);
  }
}

/** A peer that is catching up may lack old writes, which the session may have seen although no row names them. */
function mustWaitForCatchUp({ operation, options, request }: SessionCall<Reply>): boolean {
  // A plain client may have no other peer, and must be able to use one that has just started.
  if (request.isPlain) return false;
  if (request.session.rows.size > 0) return true;
  // Every HTTP write starts a session, and a stream that resumes waits for its cursor instead.
  return operation.access === 'read' && options.since === undefined;
}

/** A stale read gives up the guarantees, and a linearizable read has its own barrier. */
const ignoresSession = ({ operation, options }: SessionCall<Reply>): boolean =>
  options.consistency !== undefined && operation.access !== 'write';
