/**
 * The mechanism of the session stores for Express and Fastify.
 *
 * A session is valid only while both its *data key* and its *active key* exist. A save overwrites the data
 * key, and only renews the active key. A renewal never overrides a delete ("No resurrection" in
 * docs/internals/invariants.md), so a late save can recreate the data key, but not the session.
 *
 * The TTL of the keys is the deadline of the session. A renewal does not change the date in the stored
 * cookie, so `fromRecord` replaces that date.
 *
 * The store remembers the deadline that it has last read. It skips a renewal that would gain less than
 * `touchAfterMs`. Every request still reads both keys, so that it sees a logout.
 */
import QuickLRU from 'quick-lru';
import { checkOptionNames } from '../../contract/key-value-validation.ts';
import { MAX_TTL_MS } from '../../contract/limits.ts';
import { parseExactly } from '../../contract/long-integer.ts';
import type { KeyChange, KeyValue, ReadOptions } from '../../contract/types/options.ts';
import { RumeurError } from '../../model/base/errors.ts';
import { type BucketSource, checkInteger, type StoreOptions } from '../arguments.ts';
import { encodeId, toTtl } from './conversions.ts';
import { hasCode } from './has-code.ts';
import { StoreBucket } from './store-bucket.ts';

const DEFAULT_TTL_MS = 86_400_000;
/** QuickLRU keeps up to twice this number. A session that it forgets during a request is renewed. */
const MAX_LOADED_SESSIONS = 5000;
/** The default of `touchAfterMs` is this share of the lifetime, up to the maximum. */
const DEFAULT_TOUCH_SHARE = 0.01;
const MAX_DEFAULT_TOUCH_MS = 60_000;

/** The options that all session stores have. */
export interface SessionStoreOptions extends StoreOptions, Pick<ReadOptions, 'consistency'> {
  /** The prefix of all keys. Default `session:`. */
  readonly prefix?: string | undefined;
  /** The TTL of a session whose cookie has no expiry date, in milliseconds. Default: one day. */
  readonly ttlMs?: number | undefined;
  /**
   * The store skips a renewal that would extend the deadline by less than this many milliseconds, so an idle
   * session may end that much early. 0 renews on each request. Default: 1% of the lifetime, at most a minute.
   */
  readonly touchAfterMs?: number | undefined;
}

/** The fields of a session that determine its lifetime. */
export interface WebSession {
  cookie?: SessionCookie | undefined;
}

interface SessionCookie {
  expires?: Date | string | null | undefined;
  originalMaxAge?: number | null | undefined;
  toJSON?(): object;
}

export interface SessionKeys {
  readonly active: string;
  readonly data: string;
  /** Only in Fastify: a further key that is created, renewed and deleted with the active key. */
  readonly origin?: string;
}

/** What the last read of a session has found, or what its creation has written. */
interface LoadedSession {
  readonly dataKey: string;
  /** In monotonic time. */
  readonly readAt: number;
  readonly expiresAt: number | undefined;
  /** After a creation, the earliest deadline of the keys, in monotonic time. Only the peer knows the exact one. */
  readonly lastsUntil?: number;
  cookie: SessionCookie | undefined;
  /** Whether the read needed the origin key. */
  readonly needsOrigin?: boolean;
}

/** The methods that return a boolean return false if their write finds that the session has ended. */
export class WebSessionRecords {
  readonly prefixes: Required<SessionKeys>;
  readonly bucket: StoreBucket;
  readonly #defaultTtlMs: number;
  readonly #touchAfterMs: number | undefined;
  readonly #readOptions: Pick<ReadOptions, 'consistency'> | undefined;
  /** By active key. A write that changes the deadline removes the entry from this map. */
  readonly #loaded = new QuickLRU<string, LoadedSession>({ maxSize: MAX_LOADED_SESSIONS });

  /** @throws `ARGUMENT_INVALID` */
  constructor(source: BucketSource, options: SessionStoreOptions) {
    checkOptionNames(options, ['bucket', 'prefix', 'ttlMs', 'touchAfterMs', 'consistency']);
    const { prefix = 'session:', ttlMs = DEFAULT_TTL_MS, touchAfterMs, consistency } = options;
    this.prefixes = { active: `${prefix}active:`, data: `${prefix}data:`, origin: `${prefix}origin:` };
    this.bucket = new StoreBucket(source, options.bucket);
    this.#defaultTtlMs = checkInteger('ttlMs', ttlMs, 1, MAX_TTL_MS);
    if (touchAfterMs !== undefined) checkInteger('touchAfterMs', touchAfterMs, 0, MAX_TTL_MS);
    this.#touchAfterMs = touchAfterMs;
    this.#readOptions = consistency && { consistency };
  }

  /** The braces are a hash tag, which keeps both keys in one shard. */
  getKeys(id: string): SessionKeys {
    const hashTag = `{${encodeId(id)}}`;
    return { active: this.prefixes.active + hashTag, data: this.prefixes.data + hashTag };
  }

  read(key: string): Promise<KeyValue<unknown> | undefined> {
    return this.bucket.entry(key, this.#readOptions);
  }

  /** Cheaper than `read`, because it omits the deadline. */
  readValue(key: string): Promise<unknown> {
    return this.bucket.get(key, this.#readOptions);
  }

  getLoaded(activeKey: string): LoadedSession | undefined {
    return this.#loaded.get(activeKey);
  }

  async *scan(prefix: string): AsyncIterable<KeyValue<unknown>> {
    const bucket = await this.bucket.open();
    yield* bucket.entries({ prefix, ...this.#readOptions });
  }

  /** Returns the TTL that the cookie asks for, or 0 if its date is past or invalid. */
  getTtl({ cookie }: WebSession): number {
    if (!cookie?.expires) return this.#defaultTtlMs;
    const leftMs = new Date(cookie.expires).getTime() - Date.now();
    return leftMs > 0 ? toTtl(leftMs) : 0;
  }

  /** @param entry the data entry of the session, as `joinEntries` returns it */
  load(activeKey: string, entry: KeyValue<unknown> | undefined, needsOrigin = false): WebSession | null {
    if (!entry) {
      this.#loaded.delete(activeKey);
      return null;
    }
    const session = fromRecord(entry);
    this.#loaded.set(activeKey, {
      dataKey: entry.key,
      readAt: performance.now(),
      expiresAt: entry.expiresAt,
      cookie: session.cookie,
      needsOrigin,
    });
    return session;
  }

  async create(keys: SessionKeys, activeValue: unknown, session: WebSession, ttlMs: number): Promise<void> {
    this.#loaded.delete(keys.active);
    const record = toRecord(session);
    const changes = [
      { key: keys.active, value: activeValue, ttlMs },
      { key: keys.data, value: record, ttlMs },
    ];
    if (keys.origin !== undefined) changes.push({ key: keys.origin, value: true, ttlMs });
    const startedAt = performance.now();
    await this.bucket.batch(changes, [keys.active]);
    this.#loaded.set(keys.active, {
      dataKey: keys.data,
      readAt: startedAt,
      expiresAt: undefined,
      lastsUntil: startedAt + ttlMs,
      cookie: record.cookie,
    });
  }

  async update(keys: SessionKeys, session: WebSession, ttlMs: number): Promise<boolean> {
    const write = { key: keys.data, value: toRecord(session), ifVersion: '*' };
    const expiresAt = this.#findDeadlineToKeep(keys, ttlMs);
    if (expiresAt === undefined) {
      const isNew = this.#wasJustCreated(keys, ttlMs);
      const isWritten = await this.tryBatch(keys, [{ ttlMs, ...write }]);
      if (!isWritten || isNew) return isWritten;
      const [isActive] = await Promise.all([
        this.bucket.touch(keys.active, ttlMs),
        this.renewOrigin(keys, ttlMs),
      ]);
      return isActive;
    }
    // The deadline stays known, so that the concurrent requests of the session need no renewal either.
    if (!(await this.#writeUnlessEnded([{ expiresAt, ...write }]))) return false;
    const loaded = this.#loaded.get(keys.active);
    if (loaded?.dataKey === keys.data) loaded.cookie = write.value.cookie;
    return true;
  }

  async renew(keys: SessionKeys, ttlMs: number): Promise<boolean> {
    if (this.#findDeadlineToKeep(keys, ttlMs) !== undefined) return true;
    this.#loaded.delete(keys.active);
    const [isActive, hasData] = await Promise.all([
      this.bucket.touch(keys.active, ttlMs),
      this.bucket.touch(keys.data, ttlMs),
      this.renewOrigin(keys, ttlMs),
    ]);
    return isActive && hasData;
  }

  /** Returns whether the session has an origin key. */
  async renewOrigin({ origin }: SessionKeys, ttlMs: number): Promise<boolean> {
    return origin !== undefined && (await this.bucket.touch(origin, ttlMs));
  }

  async end(keys: SessionKeys): Promise<void> {
    this.#loaded.delete(keys.active);
    const changes: KeyChange[] = [
      { key: keys.active, deleted: true },
      { key: keys.data, deleted: true },
    ];
    if (keys.origin !== undefined) changes.push({ key: keys.origin, deleted: true });
    // A later save writes only the data key, and must not keep a logout from being repeated.
    await this.bucket.batch(changes, [keys.active]);
  }

  /** Applies a batch in which a change has `ifVersion: '*'`, so that nothing is written after a logout. */
  tryBatch(keys: SessionKeys, changes: KeyChange[]): Promise<boolean> {
    this.#loaded.delete(keys.active);
    return this.#writeUnlessEnded(changes);
  }

  async #writeUnlessEnded(changes: KeyChange[]): Promise<boolean> {
    try {
      // A save is not repeated after a later save. A batch that ends a generation is always repeated.
      const isSave = changes.length === 1;
      const supersedingKeys = isSave ? changes.map(({ key }) => key) : [];
      await this.bucket.batch(changes, supersedingKeys);
      return true;
    } catch (error) {
      if (hasCode(error, 'PRECONDITION_FAILED')) return false;
      throw error;
    }
  }

  /** Returns the stored deadline, unless a TTL of `ttlMs` from now requires a renewal. */
  #findDeadlineToKeep(keys: SessionKeys, ttlMs: number): number | undefined {
    const loaded = this.#loaded.get(keys.active);
    if (loaded?.dataKey !== keys.data || loaded.expiresAt === undefined) return undefined;
    const leftMs = loaded.expiresAt - Date.now();
    // Only the peer knows whether another process has renewed the session in time.
    if (leftMs <= 0) return undefined;
    // A session must never end late.
    if (ttlMs < leftMs) return undefined;
    return ttlMs - leftMs < this.#getTouchAfterMs(ttlMs) ? loaded.expiresAt : undefined;
  }

  /** A login saves the session that it has just created. The active key then needs no renewal. */
  #wasJustCreated(keys: SessionKeys, ttlMs: number): boolean {
    const loaded = this.#loaded.get(keys.active);
    if (loaded?.dataKey !== keys.data || loaded.lastsUntil === undefined) return false;
    const changeMs = Math.abs(performance.now() + ttlMs - loaded.lastsUntil);
    return changeMs < this.#getTouchAfterMs(ttlMs);
  }

  #getTouchAfterMs(ttlMs: number): number {
    return this.#touchAfterMs ?? Math.min(ttlMs * DEFAULT_TOUCH_SHARE, MAX_DEFAULT_TOUCH_MS);
  }
}

/** Returns whether each request moves the date of the cookie. */
export const hasMaxAge = ({ cookie }: WebSession): boolean =>
  Boolean(cookie?.expires) && typeof cookie?.originalMaxAge === 'number';

/**
 * Converts a session as other stores do. The database would reject what JSON alters, such as a `Buffer`.
 * @throws `VALUE_INVALID`
 */
export function toRecord(session: WebSession): WebSession {
  try {
    return parseExactly(JSON.stringify(session)) as WebSession;
  } catch (cause) {
    const hint = 'remove bigints and circular references from the session';
    throw new RumeurError('VALUE_INVALID', `the session is not JSON: ${String(cause)}`, { hint, cause });
  }
}

/** A renewal can fail between the two keys, so the earlier of their deadlines is that of the session. */
export function joinEntries(
  active: KeyValue<unknown> | undefined,
  data: KeyValue<unknown> | undefined,
): KeyValue<unknown> | undefined {
  if (!active || !data) return undefined;
  const { expiresAt = Infinity } = active;
  return expiresAt < (data.expiresAt ?? Infinity) ? { ...data, expiresAt } : data;
}

export function fromRecord({ value, expiresAt }: KeyValue<unknown>): WebSession {
  const session = value as WebSession;
  if (expiresAt === undefined || !hasMaxAge(session)) return session;
  return { ...session, cookie: { ...session.cookie, expires: new Date(expiresAt).toISOString() } };
}
