/**
 * Keeps the ephemeral keys of a remote client across reconnects. A peer releases these keys when the
 * connection ends, so the client remembers each write and recreates the key over the next pinned connection.
 *
 * The client forgets a key when it deletes or overwrites the key, when the peer reports the key as lost, and
 * when the peer refuses to recreate it. It reports the refusal, so that the application can set the key again.
 */
import type { CallContext, Invoker } from '../contract/invoker.ts';
import type { MaybePromise } from '../plumbing/async/maybe-promise.ts';
import { type RumeurError, toRumeurError } from '../model/base/errors.ts';
import type { ArgsOf, OperationName, ReplyOf } from '../contract/operations/operation-map.ts';
import { listKeys, OPERATION_TABLE } from '../contract/operations/operation-table.ts';
import { NEW_SESSION_TOKEN } from '../model/base/session-token.ts';
import { EPHEMERAL_SYNC_MS } from './client-limits.ts';
import { getBucketOption } from '../contract/operations/call-keys.ts';
import { isRecord } from '../model/base/is-json.ts';

/** Recreating a key must not wait for the client's writes, which may be lost with the former host. */
const RECREATION: CallContext = { isPinned: true, session: { owner: {}, getToken: () => NEW_SESSION_TOKEN } };
/** The errors after which the client stops trying to recreate a key. */
const FINAL_CODES: readonly string[] = ['PRECONDITION_FAILED', 'FORBIDDEN'];
/** The errors of a delete or an overwrite after which the key is not recreated. */
const OUTAGE_CODES: readonly string[] = ['OUTCOME_UNKNOWN', 'PEER_UNREACHABLE'];

type CallOptions = Readonly<Record<string, unknown>>;
type Send<N extends OperationName> = () => MaybePromise<ReplyOf<N, 'stored'>>;

/** The last acknowledged ephemeral write of a key. */
interface Written {
  readonly args: ArgsOf<'set'>;
  readonly options: { restores: string | undefined };
  /** Milliseconds since 1970 on the client's clock, or `Infinity`. */
  expiresAt: number;
  /** The number of the pinned connection that holds the key. */
  connection: number;
}

interface OwnedKey {
  written?: Written | undefined;
  /** The number of ephemeral writes in flight. */
  pending: number;
}

export class EphemeralKeys implements Invoker {
  readonly #inner: Invoker;
  readonly #onLost: ((error: RumeurError) => void) | undefined;
  /** By `bucket/key`. */
  readonly #keys = new Map<string, OwnedKey>();
  #connection = 0;
  #isSyncing = false;
  #isClosed = false;
  #stopSync: (() => void) | undefined;

  constructor(inner: Invoker, onLost?: (error: RumeurError) => void) {
    this.#onLost = onLost;
    this.#inner = inner;
  }

  get limits(): Invoker['limits'] {
    return this.#inner.limits;
  }

  call<N extends OperationName>(
    name: N,
    args: ArgsOf<N>,
    userOptions: unknown,
    context?: CallContext,
  ): MaybePromise<ReplyOf<N, 'stored'>> {
    const { effect } = OPERATION_TABLE[name];
    const isEphemeral = effect === 'put' && isRecord(userOptions) && userOptions['ephemeral'] === true;
    // The peer refuses to patch an ephemeral key.
    const changesKey = effect !== undefined && effect !== 'lease' && effect !== 'patch';
    const mayAffectOwnedKey = this.#keys.size > 0 && changesKey;
    if (!isEphemeral && !mayAffectOwnedKey) {
      return this.#inner.call(name, args, userOptions, context);
    }
    const options = isRecord(userOptions) ? userOptions : {};
    const bucket = getBucketOption(options);
    const ids = listKeys(args)
      .map((key) => `${bucket}/${key}`)
      .filter((id) => isEphemeral || this.#keys.has(id));
    const [id] = ids;
    if (id === undefined) return this.#inner.call(name, args, userOptions, context);
    const send = () => this.#inner.call(name, args, userOptions, { ...context, isPinned: true });
    // The compiler does not narrow `N` from a test of `effect`.
    if (isEphemeral) return this.#set(id, args as ArgsOf<'set'>, options, send as Send<N & 'set'>);
    if (effect === 'renew') return this.#touch(id, options, send as Send<N & 'touch'>);
    return this.#replace(ids, send);
  }

  async #set<N extends 'set'>(
    id: string,
    args: ArgsOf<'set'>,
    options: CallOptions,
    send: Send<N>,
  ): Promise<ReplyOf<N, 'stored'>> {
    const owned = this.#keys.get(id) ?? { pending: 0 };
    const connection = this.#connection;
    const expiresAt = computeExpiry(options);
    this.#keys.set(id, owned);
    this.#startSync();
    owned.pending++;
    try {
      const reply = await send();
      const { bucket, tags } = options;
      const resent = { bucket, tags, ephemeral: true, restores: reply.value.restoreToken };
      owned.written = { args, options: structuredClone(resent), expiresAt, connection };
      return reply;
    } finally {
      owned.pending--;
    }
  }

  async #touch<N extends 'touch'>(
    id: string,
    options: CallOptions,
    send: Send<N>,
  ): Promise<ReplyOf<N, 'stored'>> {
    const expiresAt = computeExpiry(options);
    const reply = await send();
    const written = this.#keys.get(id)?.written;
    if (written && reply.value.found) written.expiresAt = expiresAt;
    return reply;
  }

  /**
   * Forgets keys before a write replaces them, so that none is recreated after that write. If the peer rejects
   * the write, the client remembers the keys again.
   */
  async #replace<R>(ids: readonly string[], send: () => MaybePromise<R>): Promise<R> {
    const removed = ids.map((id) => [id, this.#keys.get(id) as OwnedKey] as const);
    for (const id of ids) this.#keys.delete(id);
    try {
      return await send();
    } catch (thrown) {
      if (OUTAGE_CODES.includes(toRumeurError(thrown).code)) throw thrown;
      for (const [id, owned] of removed) {
        if (!this.#keys.has(id)) this.#keys.set(id, owned);
      }
      this.#startSync();
      throw thrown;
    }
  }

  #startSync(): void {
    if (this.#stopSync || this.#isClosed) return;
    const timer = setInterval(() => void this.#sync(), EPHEMERAL_SYNC_MS);
    const removeListener = this.#inner.onPinnedReconnect?.(() => {
      this.#connection++;
      void this.#sync();
    });
    this.#stopSync = () => {
      clearInterval(timer);
      removeListener?.();
      this.#stopSync = undefined;
    };
  }

  async #sync(): Promise<void> {
    if (this.#isSyncing) return;
    this.#isSyncing = true;
    try {
      const { value: lost } = await this.#inner.call('lostKeys', [], undefined);
      for (const id of lost) {
        const owned = this.#keys.get(id);
        if (owned) owned.written = undefined;
      }
      await Promise.all([...this.#keys].map(([id, owned]) => this.#recreate(id, owned)));
    } catch {
      // No peer is reachable. The next interval tries again.
    }
    this.#isSyncing = false;
    if (this.#keys.size === 0) this.#stopSync?.();
  }

  async #recreate(id: string, owned: OwnedKey): Promise<void> {
    if (owned.pending > 0) return;
    const { written } = owned;
    const connection = this.#connection;
    const ttlMs = written ? Math.ceil(written.expiresAt - Date.now()) : 0;
    if (!written || ttlMs <= 0) {
      this.#keys.delete(id);
      return;
    }
    if (written.connection === connection) return;
    try {
      const options = ttlMs < Infinity ? { ...written.options, ttlMs } : written.options;
      const reply = await this.#inner.call('set', written.args, options, RECREATION);
      written.options.restores = reply.value.restoreToken;
      written.connection = connection;
    } catch (thrown) {
      const error = toRumeurError(thrown);
      if (!FINAL_CODES.includes(error.code)) return;
      // The refusal concerns a write that the client no longer tracks.
      if (owned.written !== written) return;
      owned.written = undefined;
      this.#onLost?.(error);
    }
  }

  stream(...args: Parameters<Invoker['stream']>): ReturnType<Invoker['stream']> {
    return this.#inner.stream(...args);
  }

  close(pendingCalls?: Promise<void>): Promise<void> {
    this.#isClosed = true;
    this.#stopSync?.();
    this.#keys.clear();
    return this.#inner.close(pendingCalls);
  }
}

const computeExpiry = ({ ttlMs }: CallOptions): number =>
  typeof ttlMs === 'number' ? Date.now() + ttlMs : Infinity;
