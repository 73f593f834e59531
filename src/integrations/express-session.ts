/**
 * `rumeur/express-session`: a session store in which a concurrent request cannot undo a logout.
 * `stores/web-session-records.ts` explains the two keys of a session.
 *
 * @packageDocumentation
 */
/* eslint @typescript-eslint/no-misused-promises: ["error", { "checksVoidReturn": { "inheritedMethods": false } }]
   -- The methods return a promise only without a callback. */
import { type SessionData, Store } from 'express-session';
import type { Bucket } from '../contract/database.js';
import type { ReadOptions } from '../contract/types/options.js';
import { RumeurError } from '../model/base/errors.js';
import { type BucketSource, rejectUnknownOptions, toBucket } from './arguments.js';
import { encodeId, settle, type StoreCallback, toTtl } from './stores/conversions.js';
import {
  fromRecord,
  WebSessionRecords,
  type SessionStoreOptions,
  toRecord,
} from './stores/web-session-records.js';

type ListedSession = SessionData & { id: string };

/** The options of `RumeurStore`. */
export interface RumeurStoreOptions extends SessionStoreOptions, Pick<ReadOptions, 'consistency'> {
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
 * The methods pass the errors of the database to their callbacks. Without a callback, they return a promise.
 * See docs/guides/without-redis.md.
 */
export class RumeurStore extends Store {
  readonly #bucket: Bucket<unknown>;
  readonly #records: WebSessionRecords;
  readonly #activePrefix: string;
  readonly #dataPrefix: string;
  readonly #hasHashTag: boolean;
  readonly #readOptions: Pick<ReadOptions, 'consistency'> | undefined;
  /**
   * The session id under which an object was loaded or saved. `set` uses it to distinguish an update from a
   * new session. The keys are sessions and their cookies, so that a shallow copy is recognised too.
   */
  readonly #storedIds = new WeakMap<object, string>();

  /** @throws `ARGUMENT_INVALID` */
  constructor(source: BucketSource, options: RumeurStoreOptions = {}) {
    super();
    const { prefix = 'session:', ttlMs, waitMs, consistency, hashTag, ...unknown } = options;
    rejectUnknownOptions(unknown, 'prefix, ttlMs, waitMs, consistency, hashTag');
    this.#hasHashTag = hashTag === true;
    this.#bucket = toBucket(source);
    this.#records = new WebSessionRecords(this.#bucket, { ttlMs, waitMs });
    this.#activePrefix = `${prefix}active:`;
    this.#dataPrefix = `${prefix}data:`;
    this.#readOptions = consistency && { consistency };
  }

  /** Reads a session. The result is `null` if the session does not exist. */
  get(id: string): Promise<SessionData | null>;
  get(id: string, callback: StoreCallback<SessionData | null>): void;
  get(id: string, callback?: StoreCallback<SessionData | null>): unknown {
    return respond(this.#load(id), callback);
  }

  /**
   * Saves a session, or ends it if its cookie has expired. Does nothing if the session was loaded from this
   * store and has ended since. Fails with `ARGUMENT_INVALID` for a session of Fastify.
   */
  set(id: string, session: SessionData): Promise<void>;
  set(id: string, session: SessionData, callback?: StoreCallback): void;
  set(id: string, session: SessionData, callback?: StoreCallback): unknown {
    return respond(this.#save(id, session), callback);
  }

  /** Renews the TTL of a session without changing its data. */
  override touch(id: string, session: SessionData): Promise<void>;
  override touch(id: string, session: SessionData, callback?: StoreCallback): void;
  override touch(id: string, session: SessionData, callback?: StoreCallback): unknown {
    return respond(this.#renew(id, session), callback);
  }

  /** Ends a session. */
  destroy(id: string): Promise<void>;
  destroy(id: string, callback?: StoreCallback): void;
  destroy(id: string, callback?: StoreCallback): unknown {
    return respond(this.#end(id), callback);
  }

  /** Ends all sessions that have reached the peer. */
  override clear(): Promise<void>;
  override clear(callback?: StoreCallback): void;
  override clear(callback?: StoreCallback): unknown {
    return respond(this.#endAll(), callback);
  }

  /** Lists all sessions, each with its `id`. */
  override all(): Promise<ListedSession[]>;
  override all(callback: StoreCallback<ListedSession[]>): void;
  override all(callback?: StoreCallback<ListedSession[]>): unknown {
    return respond(this.#list(), callback);
  }

  /** Lists the ids of all sessions. The call reads all sessions. */
  ids(): Promise<string[]>;
  ids(callback: StoreCallback<string[]>): void;
  ids(callback?: StoreCallback<string[]>): unknown {
    const ids = this.#list().then((sessions) => sessions.map(({ id }) => id));
    return respond(ids, callback);
  }

  /** Counts the sessions. The call reads all of them. */
  override length(): Promise<number>;
  override length(callback: StoreCallback<number>): void;
  override length(callback?: StoreCallback<number>): unknown {
    const count = this.#list().then(({ length }) => length);
    return respond(count, callback);
  }

  /** express-session calls this method to convert the result of `get` into `request.session`. */
  override createSession(...args: Parameters<Store['createSession']>): ReturnType<Store['createSession']> {
    const session = super.createSession(...args);
    this.#markStored(session.id, session);
    return session;
  }

  async #load(id: string): Promise<SessionData | null> {
    const { active, data } = this.#getKeys(id);
    const session = await this.#records.load(id, async () => {
      const [activeValues, entry] = await Promise.all([
        this.#bucket.getMany([active], this.#readOptions),
        this.#bucket.entry(data, this.#readOptions),
      ]);
      const hasEnded = activeValues.includes(undefined);
      return hasEnded ? undefined : entry;
    });
    if (!session) return null;
    this.#markStored(id, session as SessionData);
    return session as SessionData;
  }

  async #save(id: string, session: SessionData): Promise<void> {
    rejectFastifySession(session);
    const ttlMs = this.#getTtl(session);
    if (ttlMs === 0) return this.#end(id);
    const { active, data } = this.#getKeys(id);
    const write = { key: data, value: toRecord(session), ttlMs };
    const wasStored = this.#storedIds.get(session) === id || this.#storedIds.get(session.cookie) === id;
    if (wasStored) {
      await Promise.all([
        this.#records.renew(active, ttlMs),
        this.#records.update([{ ...write, ifVersion: '*' }]),
      ]);
      return;
    }
    // If the key has only the hash of the id, a listing reads the id from the value.
    const isIdHashed = encodeId(id) !== id;
    const value = isIdHashed ? id : true;
    await this.#bucket.batch([{ key: active, value, ttlMs }, write]);
    this.#markStored(id, session);
  }

  async #renew(id: string, session: SessionData): Promise<void> {
    const ttlMs = this.#getTtl(session);
    if (ttlMs === 0) return this.#end(id);
    const { active, data } = this.#getKeys(id);
    await Promise.all([this.#records.renew(active, ttlMs), this.#records.renew(data, ttlMs)]);
  }

  async #end(id: string): Promise<void> {
    const { active, data } = this.#getKeys(id);
    await this.#records.end(id, [active, data]);
  }

  async #endAll(): Promise<void> {
    await this.#bucket.clear({ prefix: this.#activePrefix });
    await this.#bucket.clear({ prefix: this.#dataPrefix });
  }

  async #list(): Promise<ListedSession[]> {
    const scan = (prefix: string) => this.#bucket.entries({ prefix, ...this.#readOptions });
    const idsByDataKey = new Map<string, string>();
    for await (const { key, value } of scan(this.#activePrefix)) {
      const suffix = key.slice(this.#activePrefix.length);
      const idInKey = this.#hasHashTag ? suffix.slice(1, -1) : suffix;
      const isIdHashed = typeof value === 'string';
      idsByDataKey.set(this.#dataPrefix + suffix, isIdHashed ? value : idInKey);
    }
    const sessions = [];
    for await (const entry of scan(this.#dataPrefix)) {
      const id = idsByDataKey.get(entry.key);
      if (id === undefined) continue;
      const session = { ...(fromRecord(entry) as SessionData), id };
      this.#markStored(id, session);
      sessions.push(session);
    }
    return sessions;
  }

  #getKeys(id: string): { active: string; data: string } {
    const suffix = this.#hasHashTag ? `{${encodeId(id)}}` : encodeId(id);
    return { active: this.#activePrefix + suffix, data: this.#dataPrefix + suffix };
  }

  #getTtl(session: SessionData): number {
    // express-session moves the date of the cookie only when a request ends. Until then, the date can pass,
    // although other requests keep renewing the session.
    const isRequestSession = 'resetMaxAge' in session;
    const maxAgeMs = isRequestSession ? (session.cookie.originalMaxAge ?? 0) : 0;
    return maxAgeMs > 0 ? toTtl(maxAgeMs) : this.#records.getTtl(session);
  }

  #markStored(id: string, session: Partial<SessionData>): void {
    this.#storedIds.set(session, id);
    if (session.cookie) this.#storedIds.set(session.cookie, id);
  }
}

/** Fastify copies what it loads, so every save would look like a new session, and could undo a logout. */
function rejectFastifySession(session: object): void {
  const isFastifySession = 'encryptedSessionId' in session && 'isModified' in session;
  if (!isFastifySession) return;
  const message = 'rumeur/express-session cannot store the sessions of @fastify/session';
  throw new RumeurError('ARGUMENT_INVALID', message, {
    hint: 'use RumeurSessionStore of rumeur/fastify-session',
  });
}

function respond<T>(work: Promise<T>, callback: StoreCallback<T> | undefined): Promise<T> | undefined {
  if (callback) {
    settle(work, callback);
    return undefined;
  }
  // `request.session.destroy()` drops the promise. Its failure must be visible, but not end the process.
  work.catch((error: unknown) => process.emitWarning(String(error)));
  return work;
}
