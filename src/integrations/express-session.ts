/**
 * `rumeur/express-session`: a session store in which a concurrent save cannot undo a logout.
 * `stores/web-session-records.ts` explains the two keys of a session.
 *
 * @packageDocumentation
 */
import type { IncomingMessage, ServerResponse } from 'node:http';
import { type SessionData, Store } from 'express-session';
import type { BucketSource } from './arguments.ts';
import { encodeId, settle, type StoreCallback } from './stores/conversions.ts';
import {
  fromRecord,
  joinEntries,
  type SessionStoreOptions,
  WebSessionRecords,
} from './stores/web-session-records.ts';

export type { SessionStoreOptions };

type ListedSession = SessionData & { id: string };

/**
 * Stores sessions in a bucket with the policy `lww` or `leader`. Each session expires with its cookie.
 *
 * ```ts
 * app.use(session({ store: new RumeurStore(db), secret, resave: false, saveUninitialized: false }));
 * ```
 *
 * The methods pass the errors of the database to their callbacks. Without a callback, they return a promise.
 * See docs/reference/adapters.md.
 */
export class RumeurStore extends Store {
  readonly #records: WebSessionRecords;
  /** The id under which an object was loaded or saved. `set` creates a session for any other object. */
  readonly #storedIds = new WeakMap<object, string>();
  readonly #saves = new WeakMap<object, Promise<unknown>>();

  /** @throws `ARGUMENT_INVALID` */
  constructor(source: BucketSource, options: SessionStoreOptions = {}) {
    super();
    this.#records = new WebSessionRecords(source, options);
  }

  /** Reads a session. The result is `null` if the session does not exist. */
  get(id: string): Promise<SessionData | null>;
  get(id: string, callback: StoreCallback<SessionData | null>): void;
  get(id: string, callback?: StoreCallback<SessionData | null>): unknown {
    return respond(this.#load(id), callback);
  }

  /**
   * Saves a session, or ends it if its cookie has expired. Does nothing if the session was loaded from this
   * store and has ended since. In Express, the response waits for the save.
   */
  set(id: string, session: SessionData): Promise<void>;
  set(id: string, session: SessionData, callback?: StoreCallback): void;
  set(id: string, session: SessionData, callback?: StoreCallback): unknown {
    const saved = this.#save(id, session);
    // The caller of `set` gets the error.
    this.#saves.set(Object(session) as object, Promise.allSettled([saved]));
    const result = respond(saved, callback);
    // The callback runs first. It usually ends the response, which then takes one system call instead of two.
    holdResponse(session, saved);
    return result;
  }

  /** Renews the TTL of a session without changing its data, unless that would gain less than `touchAfterMs`. */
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
    this.#storedIds.set(session, session.id);
    return session;
  }

  async #load(id: string): Promise<SessionData | null> {
    const keys = this.#records.getKeys(id);
    const [active, data] = await Promise.all([
      this.#records.read(keys.active),
      this.#records.read(keys.data),
    ]);
    const session = this.#records.load(keys.active, joinEntries(active, data));
    if (session) this.#storedIds.set(session, id);
    return session as SessionData | null;
  }

  async #save(id: string, session: SessionData): Promise<void> {
    const ttlMs = this.#records.getTtl(session);
    if (ttlMs === 0) return this.#end(id);
    const keys = this.#records.getKeys(id);
    if (this.#storedIds.get(session) === id) {
      await this.#records.update(keys, session, ttlMs);
      return;
    }
    // If the key has only the hash of the id, a listing reads the id from the value.
    const isIdHashed = encodeId(id) !== id;
    await this.#records.create(keys, isIdHashed ? id : true, session, ttlMs);
    this.#storedIds.set(session, id);
  }

  async #renew(id: string, session: SessionData): Promise<void> {
    // After `session.save()` without a callback, the response waits only for this renewal.
    await this.#saves.get(session);
    const ttlMs = this.#records.getTtl(session);
    if (ttlMs === 0) return this.#end(id);
    await this.#records.renew(this.#records.getKeys(id), ttlMs);
  }

  async #end(id: string): Promise<void> {
    await this.#records.end(this.#records.getKeys(id));
  }

  async #endAll(): Promise<void> {
    const { prefixes } = this.#records;
    await this.#records.bucket.clear({ prefix: prefixes.active });
    await this.#records.bucket.clear({ prefix: prefixes.data });
  }

  async #list(): Promise<ListedSession[]> {
    const { prefixes } = this.#records;
    const idsByDataKey = new Map<string, string>();
    for await (const { key, value } of this.#records.scan(prefixes.active)) {
      const hashTag = key.slice(prefixes.active.length);
      const isIdHashed = typeof value === 'string';
      idsByDataKey.set(prefixes.data + hashTag, isIdHashed ? value : hashTag.slice(1, -1));
    }
    const sessions = [];
    for await (const entry of this.#records.scan(prefixes.data)) {
      const id = idsByDataKey.get(entry.key);
      if (id === undefined) continue;
      const session = { ...(fromRecord(entry) as SessionData), id };
      this.#storedIds.set(session, id);
      sessions.push(session);
    }
    return sessions;
  }
}

/**
 * express-session sends the headers before the save has ended, and a browser follows a redirect as soon as it has
 * them (expressjs/session#360). Corking the socket holds them back.
 */
function holdResponse(session: SessionData, saved: Promise<void>): void {
  const { req: request } = Object(session) as { req?: IncomingMessage & { res?: ServerResponse } };
  const response = request?.res;
  // In HTTP/2, other responses share the socket.
  if (!response?.socket || response.writableEnded || request?.httpVersionMajor !== 1) return;
  const { socket } = response;
  socket.cork();
  const release = (): void => {
    // `end` has uncorked the socket, which may already carry the next response.
    if (!response.writableEnded) socket.uncork();
  };
  saved.then(release, release);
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
