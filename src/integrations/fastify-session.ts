/**
 * `rumeur/fastify-session`: a store for `@fastify/session` in which a concurrent request cannot undo a logout.
 * `stores/web-session-generations.ts` explains the keys of a session, and `stores/web-session-revisions.ts` its id.
 *
 * @packageDocumentation
 */
import { type BucketSource, rejectUnknownOptions, toBucket } from './arguments.js';
import { settle, type StoreCallback } from './stores/conversions.js';
import { type WebSessionGeneration, WebSessionGenerations } from './stores/web-session-generations.js';
import {
  hasMaxAge,
  WebSessionRecords,
  type SessionStoreOptions,
  toRecord,
  type WebSession,
} from './stores/web-session-records.js';
import {
  checkPluginVersion,
  getNextRevision,
  parseStoreId,
  setCookieRevision,
} from './stores/web-session-revisions.js';

export type { SessionStoreOptions };

interface FastifySession extends WebSession {
  readonly __fastifySessionMetadata?: { readonly generation: string };
  /** Fastify copies the fields of what `get` returns, so only a field can identify a loaded session. */
  readonly __rumeur?: object;
}

/** In the database, the field `__rumeur` holds the revision. */
interface RevisedRecord extends WebSession {
  readonly __rumeur?: number;
}

/** What the store knows about a session object that it has loaded or saved. */
interface StoredState {
  readonly id: string;
  /** True if this object comes from a login, which created or regenerated the session. False if it was loaded. */
  readonly isLogin: boolean;
  revision: number;
  /** The result of `describeContent` at the last load or save. */
  content?: string;
}

/** The value of the field `__rumeur`. JSON omits it. */
class LoadMarker {
  toJSON(): undefined {
    return undefined;
  }
}

/**
 * Stores the sessions of `@fastify/session` 11.2 in a bucket with the policy `lww` or `leader`. Each session
 * expires with its cookie.
 *
 * ```ts
 * await app.register(session, { secret, store: new RumeurSessionStore(db) });
 * ```
 *
 * The methods pass the errors of the database to their callbacks. See docs/guides/without-redis.md.
 */
export class RumeurSessionStore {
  readonly #records: WebSessionRecords;
  readonly #generations: WebSessionGenerations;
  /** The keys are saved sessions, and the markers of loaded ones. */
  readonly #states = new WeakMap<object, StoredState>();

  /** @throws `ARGUMENT_INVALID` */
  constructor(source: BucketSource, options: SessionStoreOptions = {}) {
    const { prefix = 'session:', ttlMs, waitMs, ...unknown } = options;
    rejectUnknownOptions(unknown, 'prefix, ttlMs, waitMs');
    const bucket = toBucket(source);
    this.#records = new WebSessionRecords(bucket, { ttlMs, waitMs });
    this.#generations = new WebSessionGenerations(bucket, this.#records, prefix);
  }

  /** Reads a session. The result is `null` if the session does not exist. The type `S` is not checked. */
  get<S extends object | null>(id: string, callback: StoreCallback<S>): void {
    settle(this.#load(id) as Promise<S>, callback);
  }

  /**
   * Saves a session. Does nothing if the session was loaded from this store and has ended since. Fails with
   * `ARGUMENT_INVALID` if the version of `@fastify/session` is not supported.
   */
  set(id: string, session: object, callback: StoreCallback): void {
    settle(this.#save(id, session), callback);
  }

  /** Saves or regenerates a session. Fails with the code `ENOENT` if `expectedGeneration` has ended. */
  compareAndSet(id: string, expectedGeneration: string, session: object, callback: StoreCallback): void {
    const saved = this.#update(id, expectedGeneration, session).then((isSaved) => {
      if (!isSaved) throw Object.assign(new Error('the session has ended'), { code: 'ENOENT' });
    });
    settle(saved, callback);
  }

  /** Ends a session, whatever its generation. */
  destroy(id: string, callback: StoreCallback): void {
    settle(this.#end(id), callback);
  }

  async #load(storeId: string): Promise<FastifySession | null> {
    const { id, revision } = parseStoreId(storeId);
    const record = await this.#records.load(storeId, async () => {
      const entry = await this.#generations.read(id);
      if (!entry) return undefined;
      const isLoginReplicating = getRevision(entry.value as RevisedRecord) < revision;
      return isLoginReplicating ? undefined : entry;
    });
    // Fastify would regenerate an expired session, and fail the request if the keys expire meanwhile.
    if (!record || this.#records.getTtl(record) === 0) return null;
    const marker = new LoadMarker();
    this.#states.set(marker, {
      id,
      isLogin: false,
      revision: getRevision(record),
      content: describeContent(record),
    });
    return { ...record, __rumeur: marker };
  }

  async #save(storeId: string, session: FastifySession): Promise<void> {
    checkPluginVersion(session);
    const { id, revision } = parseStoreId(storeId);
    if (this.#findState(id, session)) {
      await this.#update(storeId, getGeneration(id, session), session);
      return;
    }
    const next = this.#toGeneration(id, session, revision);
    if (next.ttlMs === 0) return this.#end(storeId);
    await this.#generations.create(next);
    this.#states.set(session, { id, isLogin: true, revision, content: describeContent(next.record) });
    setCookieRevision(session, id, revision);
  }

  /** @returns false if the generation `expected` has ended */
  async #update(storeId: string, expected: string, session: FastifySession): Promise<boolean> {
    checkPluginVersion(session);
    const { id, revision: cookieRevision } = parseStoreId(storeId);
    const isRegenerated = getGeneration(id, session) !== expected;
    const state = this.#findState(id, session) ?? { id, isLogin: isRegenerated, revision: cookieRevision };
    // Only a login raises the revision: when it regenerates the session, and when it saves a change.
    let { revision } = state;
    if (isRegenerated) revision += 1;
    else if (state.isLogin) revision = getNextRevision(session, revision);
    const next = this.#toGeneration(id, session, revision);
    if (next.ttlMs === 0) return this.#expire(storeId, expected);
    const content = describeContent(next.record);
    const isUnchanged = content === state.content;
    // A write that fails may still be applied, so the stored content is unknown until it succeeds.
    delete state.content;
    let isSaved: boolean;
    if (isRegenerated) isSaved = await this.#generations.replace(expected, next);
    // With `rolling`, every request saves. A renewal does not overwrite the change of a concurrent request.
    else if (isUnchanged) isSaved = await this.#generations.renew(next);
    else isSaved = await this.#generations.update(next);
    state.content = content;
    state.revision = revision;
    if (state.isLogin) setCookieRevision(session, id, revision);
    this.#states.set(session, state);
    return isSaved;
  }

  /** Ends a session whose cookie has a past date, unless it has a later generation. */
  async #expire(storeId: string, expected: string): Promise<boolean> {
    const { id } = parseStoreId(storeId);
    const current = await this.#generations.read(id);
    if (!current || getGeneration(id, current.value as WebSession) !== expected) return false;
    await this.#end(storeId);
    return true;
  }

  async #end(storeId: string): Promise<void> {
    this.#records.rememberMissing(storeId);
    await this.#generations.end(parseStoreId(storeId).id);
  }

  #findState(id: string, session: FastifySession): StoredState | undefined {
    let state = this.#states.get(session);
    if (session.__rumeur) state ??= this.#states.get(session.__rumeur);
    return state?.id === id ? state : undefined;
  }

  #toGeneration(id: string, session: FastifySession, revision: number): WebSessionGeneration {
    const record: RevisedRecord = { ...toRecord(session), __rumeur: revision };
    return { id, generation: getGeneration(id, session), record, ttlMs: this.#records.getTtl(session) };
  }
}

const getGeneration = (id: string, session: FastifySession): string =>
  session.__fastifySessionMetadata?.generation ?? id;

const getRevision = (record: RevisedRecord): number => record.__rumeur ?? 0;

/** Returns a session as text, without the dates that Fastify moves in each request. */
function describeContent(record: WebSession): string {
  const expires = hasMaxAge(record) ? undefined : record.cookie?.expires;
  return JSON.stringify({ ...record, cookie: { ...record.cookie, expires, originalExpires: undefined } });
}
