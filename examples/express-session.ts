import { type Cookie, type SessionData, Store } from 'express-session';
import type { Bucket } from 'rumeur';

type Callback<T = unknown> = (error?: unknown, result?: T) => void;

const DAY_MS = 86_400_000;

/**
 * The sessions of express-session in a bucket: a browser may go from one server to another, and a session ends with its cookie.
 *
 * ```ts
 * const store = new RumeurStore(peer.bucket('sessions'));
 * app.use(session({ store, secret, resave: false, saveUninitialized: false }));
 * ```
 */
export class RumeurStore extends Store {
  readonly #bucket: Bucket<SessionData>;

  constructor(bucket: Bucket<SessionData>) {
    super();
    this.#bucket = bucket;
  }

  get(sid: string, callback: Callback<SessionData | undefined>) {
    answer(callback, () => this.#bucket.get(sid));
  }

  set(sid: string, session: SessionData, callback?: Callback) {
    answer(callback, () => this.#bucket.set(sid, session, { ttlMs: ttlOf(session.cookie) }));
  }

  /** Renews only the TTL, so that it cannot undo a logout or a change at another server. */
  override touch(sid: string, { cookie }: SessionData, callback?: Callback) {
    answer(callback, () => this.#bucket.touch(sid, { ttlMs: ttlOf(cookie) }));
  }

  destroy(sid: string, callback?: Callback) {
    answer(callback, () => this.#bucket.delete(sid));
  }

  override clear(callback?: Callback) {
    answer(callback, () => this.#bucket.clear({ all: true }));
  }

  override all(callback: Callback<SessionData[]>) {
    answer(callback, async () => (await this.#bucket.entries().toArray()).map(({ value }) => value));
  }

  override length(callback: Callback<number>) {
    answer(callback, async () => (await this.#bucket.keys().toArray()).length);
  }
}

/** A cookie without an age ends with the browser, which nobody hears of. */
const ttlOf = (cookie?: Cookie) => Math.max(1, cookie?.maxAge ?? DAY_MS);

function answer<T>(callback: Callback<T> = () => undefined, work: () => Promise<T>) {
  work().then((result) => callback(null, result), callback);
}
