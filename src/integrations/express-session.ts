/**
 * `rumeur/express-session`: a session store in which a concurrent request cannot undo a logout.
 *
 * A session has two keys, and it is valid only while both exist. Every save overwrites the *data key*. The
 * *active key* is written once, by the first save. Afterwards the store only renews or deletes it. A renewal
 * never overrides a delete ("No resurrection" in docs/internals/invariants.md), so a late save can restore
 * the data key, but not the session.
 *
 * @packageDocumentation
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { type SessionData, Store } from 'express-session';
import type { Bucket } from '../contract/database.js';
import { MAX_TTL_MS } from '../contract/limits.js';
import type { ReadOptions } from '../contract/types/options.js';
import { RumeurError } from '../model/base/errors.js';
import { type BucketSource, checkInteger, rejectUnknownOptions, toBucket } from './arguments.js';

type Callback<T = unknown> = (error: unknown, result?: T) => void;

const DAY_MS = 86_400_000;
const MAX_WAIT_MS = 60_000;
/** How many missing session ids a store remembers. */
const MAX_MISSING_IDS = 10_000;

/** The options of `RumeurStore`. */
export interface RumeurStoreOptions extends Pick<ReadOptions, 'consistency'> {
  /** The prefix of all keys. Default `session:`. */
  readonly prefix?: string | undefined;
  /** The TTL of a session whose cookie has no expiry date, in milliseconds. Default: one day. */
  readonly ttlMs?: number | undefined;
  /**
   * How long a read waits for an unknown session, in milliseconds, because the session may still be
   * replicating. The store waits only once for each id. Default 500.
   */
  readonly waitMs?: number | undefined;
  /**
   * Puts the id in each key in braces, so that both keys of a session are in one shard. A sharded bucket
   * needs this. Changing it ends the existing sessions. Default false.
   */
  readonly hashTag?: boolean | undefined;
}

/**
 * Stores sessions in a bucket with the policy `lww` or `leader`. Each session expires with its cookie.
 *
 * ```ts
 * app.use(session({ store: new RumeurStore(db), secret, resave: false, saveUninitialized: false }));
 * ```
 *
 * The methods pass the errors of the database to their callbacks. See docs/guides/express.md.
 */
export class RumeurStore extends Store {
  readonly #bucket: Bucket<unknown>;
  readonly #activePrefix: string;
  readonly #dataPrefix: string;
  readonly #hasHashTag: boolean;
  readonly #ttlMs: number;
  readonly #waitMs: number;
  readonly #readOptions: Pick<ReadOptions, 'consistency'> | undefined;
  /**
   * The session id under which an object was loaded or saved. `set` uses it to distinguish an update from a
   * new session. The keys are sessions and their cookies, so that a shallow copy is recognised too.
   */
  readonly #storedIds = new WeakMap<object, string>();
  /** The ids that a read must not wait for, oldest first. */
  readonly #missingIds = new Set<string>();

  /** @throws `ARGUMENT_INVALID` */
  constructor(source: BucketSource, options: RumeurStoreOptions = {}) {
    super();
    const { prefix = 'session:', ttlMs = DAY_MS, waitMs = 500, consistency, hashTag, ...unknown } = options;
    rejectUnknownOptions(unknown, 'prefix, ttlMs, waitMs, consistency, hashTag');
    this.#hasHashTag = hashTag === true;
    this.#bucket = toBucket(source);
    this.#activePrefix = `${prefix}active:`;
    this.#dataPrefix = `${prefix}data:`;
    this.#ttlMs = checkInteger('ttlMs', ttlMs, 1, MAX_TTL_MS);
    this.#waitMs = checkInteger('waitMs', waitMs, 0, MAX_WAIT_MS);
    this.#readOptions = consistency && { consistency };
  }

  /** Reads a session. The result is `null` if the session does not exist. */
  get(id: string, callback: Callback<SessionData | null>): void {
    settle(callback, this.#load(id));
  }

  /** Saves a session. Does nothing if the session was loaded from this store and has ended since. */
  set(id: string, session: SessionData, callback?: Callback): void {
    settle(callback, this.#save(id, session));
  }

  /** Renews the TTL of a session without changing its data. */
  override touch(id: string, session: SessionData, callback?: Callback): void {
    const options = { ttlMs: this.#getTtl(session) };
    settle(callback, Promise.all(this.#getKeys(id).map((key) => this.#bucket.touch(key, options))));
  }

  /** Ends a session. */
  destroy(id: string, callback?: Callback): void {
    const [active, data] = this.#getKeys(id);
    this.#rememberMissing(id);
    const deleted = this.#bucket.batch([
      { key: active, deleted: true },
      { key: data, deleted: true },
    ]);
    settle(callback, deleted);
  }

  /** Ends all sessions that have reached the peer. */
  override clear(callback?: Callback): void {
    const clear = (prefix: string): Promise<number> => this.#bucket.clear({ prefix });
    settle(
      callback,
      clear(this.#activePrefix).then(() => clear(this.#dataPrefix)),
    );
  }

  /** Lists all sessions, each with its `id`. */
  override all(callback: Callback<(SessionData & { id: string })[]>): void {
    settle(callback, this.#list());
  }

  /** Counts the sessions. The call reads all of them. */
  override length(callback: Callback<number>): void {
    settle(
      callback,
      this.#list().then(({ length }) => length),
    );
  }

  /** express-session calls this method to convert the result of `get` into `request.session`. */
  override createSession(...args: Parameters<Store['createSession']>): ReturnType<Store['createSession']> {
    const session = super.createSession(...args);
    return this.#markStored(session.id, session);
  }

  async #load(id: string): Promise<SessionData | null> {
    const keys = this.#getKeys(id);
    for (let waitedMs = 0; ;) {
      const [active, data] = await this.#bucket.getMany(keys, this.#readOptions);
      if (active && data) return this.#markStored(id, data as SessionData);
      if (waitedMs >= this.#waitMs || this.#missingIds.has(id)) break;
      const delayMs = Math.min(waitedMs + 2, this.#waitMs - waitedMs);
      await sleep(delayMs);
      waitedMs += delayMs;
    }
    this.#rememberMissing(id);
    return null;
  }

  async #save(id: string, session: SessionData): Promise<void> {
    const [active, data] = this.#getKeys(id);
    const ttlMs = this.#getTtl(session);
    if (this.#storedIds.get(session) !== id && this.#storedIds.get(session.cookie) !== id) {
      await this.#bucket.batch([
        { key: active, value: true, ttlMs },
        { key: data, value: session, ttlMs },
      ]);
      this.#markStored(id, session);
      return;
    }
    await Promise.all([
      this.#bucket.touch(active, { ttlMs }),
      this.#bucket.set(data, session, { ttlMs, ifVersion: '*' }).catch((error: unknown) => {
        // The condition fails if the session has ended. Its data must then stay deleted.
        if (!(error instanceof RumeurError && error.code === 'PRECONDITION_FAILED')) throw error;
      }),
    ]);
  }

  async #list(): Promise<(SessionData & { id: string })[]> {
    const range = (prefix: string) => ({ prefix, ...this.#readOptions });
    const activeKeys = new Set(await this.#bucket.keys(range(this.#activePrefix)).toArray());
    const sessions = [];
    for await (const { key, value } of this.#bucket.entries(range(this.#dataPrefix))) {
      const suffix = key.slice(this.#dataPrefix.length);
      const id = this.#hasHashTag ? suffix.slice(1, -1) : suffix;
      if (activeKeys.has(this.#activePrefix + suffix))
        sessions.push(this.#markStored(id, { ...(value as SessionData), id }));
    }
    return sessions;
  }

  #getKeys(id: string): [active: string, data: string] {
    const suffix = this.#hasHashTag ? `{${id}}` : id;
    return [this.#activePrefix + suffix, this.#dataPrefix + suffix];
  }

  /** `expires` is a string in a session that `get` has returned. */
  #getTtl({ cookie }: { cookie?: { expires?: Date | string | null | undefined } }): number {
    const ttlMs = cookie?.expires ? new Date(cookie.expires).getTime() - Date.now() : this.#ttlMs;
    return Math.min(Math.max(1, ttlMs), MAX_TTL_MS);
  }

  #markStored<S extends Partial<SessionData>>(id: string, session: S): S {
    this.#storedIds.set(session, id);
    if (session.cookie) this.#storedIds.set(session.cookie, id);
    return session;
  }

  #rememberMissing(id: string): void {
    const ids = this.#missingIds.add(id);
    if (ids.size > MAX_MISSING_IDS) ids.delete(ids.values().next().value as string);
  }
}

/** Passes the outcome of `work` to a callback. Without a callback, a failure becomes a process warning. */
function settle<T>(callback: Callback<T> | undefined, work: Promise<T>): void {
  work.then(
    (result) => callback?.(null, result),
    (error: unknown) => (callback ? callback(error) : process.emitWarning(error as Error)),
  );
}
