/**
 * `rumeur/fastify-session`: a store for `@fastify/session` in which a concurrent request cannot undo a logout.
 * `stores/session-generations.ts` explains the keys of a session.
 *
 * @packageDocumentation
 */
import { RumeurError } from '../model/base/errors.js';
import { type BucketSource, rejectUnknownOptions, toBucket } from './arguments.js';
import { settle, type StoreCallback } from './stores/conversions.js';
import { type SessionGeneration, SessionGenerations } from './stores/session-generations.js';
import {
  hasMaxAge,
  SessionRecords,
  type SessionStoreOptions,
  toRecord,
  type WebSession,
} from './stores/session-records.js';

export type { SessionStoreOptions };

interface FastifySession extends WebSession {
  readonly sessionId?: string;
  /** Added by version 11.2. */
  readonly __fastifySessionMetadata?: { readonly generation: string };
  /** Fastify copies the fields of what `get` returns, so only a field can identify a loaded session. */
  readonly __rumeur?: object;
}

/** What the store knows about a session object that it has loaded or saved. */
interface StoredState {
  readonly id: string;
  /** Whether this object has started its generation. */
  readonly isLogin: boolean;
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
 * Stores the sessions of `@fastify/session` 11 in a bucket with the policy `lww` or `leader`. Each session
 * expires with its cookie.
 *
 * ```ts
 * await app.register(session, { secret, store: new RumeurSessionStore(db) });
 * ```
 *
 * The methods pass the errors of the database to their callbacks. See docs/guides/fastify.md.
 */
export class RumeurSessionStore {
  readonly #records: SessionRecords;
  readonly #generations: SessionGenerations;
  /** The keys are saved sessions, and the markers of loaded ones. */
  readonly #states = new WeakMap<object, StoredState>();

  /** @throws `ARGUMENT_INVALID` */
  constructor(source: BucketSource, options: SessionStoreOptions = {}) {
    const { prefix = 'session:', ttlMs, waitMs, ...unknown } = options;
    rejectUnknownOptions(unknown, 'prefix, ttlMs, waitMs');
    const bucket = toBucket(source);
    this.#records = new SessionRecords(bucket, { ttlMs, waitMs });
    this.#generations = new SessionGenerations(bucket, this.#records, prefix);
  }

  /** Reads a session. The result is `null` if the session does not exist. The type `S` is not checked. */
  get<S extends object | null>(id: string, callback: StoreCallback<S>): void {
    settle(this.#load(id) as Promise<S>, callback);
  }

  /**
   * Saves a session. Does nothing if the session was loaded from this store and has ended since. Fails with
   * `ARGUMENT_INVALID` if a version before 11.2 regenerates a session and keeps some of its fields.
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
    settle(this.#generations.end(id), callback);
  }

  async #load(id: string): Promise<FastifySession | null> {
    const record = await this.#generations.load(id);
    // Fastify would regenerate an expired session, and fail the request if the keys expire meanwhile.
    if (!record || this.#records.getTtl(record) === 0) return null;
    const marker = new LoadMarker();
    this.#states.set(marker, { id, isLogin: false, content: describeContent(record) });
    return { ...record, __rumeur: marker };
  }

  async #save(id: string, session: FastifySession): Promise<void> {
    if (this.#findState(id, session)) {
      await this.#update(id, getGeneration(id, session), session);
      return;
    }
    const request = findLegacyRequest(session);
    // After a logout, `reload` yields an empty session that has the old id.
    if (request && this.#records.isMissing(id)) return;
    if (request && request.session !== session) await this.#regenerateLegacy(id, session, request.session);
    const next = this.#toGeneration(id, session);
    if (next.ttlMs === 0) return this.#generations.end(id);
    await this.#generations.create(next);
    this.#states.set(session, { id, isLogin: true, content: describeContent(next.record) });
  }

  /** Before version 11.2, `regenerate` starts an unrelated session, which a concurrent logout cannot end. */
  async #regenerateLegacy(
    id: string,
    session: FastifySession,
    previous?: FastifySession | null,
  ): Promise<void> {
    const keepsFields = hasData(toRecord(session));
    // Fastify saves the new session again after an error. As an update, that save does nothing.
    if (keepsFields) this.#states.set(session, { id, isLogin: false });
    // Version 11.1.1 does not destroy the previous session.
    if (previous?.sessionId !== undefined) await this.#generations.end(previous.sessionId);
    if (!keepsFields) return;
    const message = 'before @fastify/session 11.2, regenerate(fields) can undo a concurrent logout';
    const hint = 'upgrade @fastify/session, or call regenerate() without fields';
    throw new RumeurError('ARGUMENT_INVALID', message, { hint });
  }

  /** @returns false if the generation `expected` has ended */
  async #update(id: string, expected: string, session: FastifySession): Promise<boolean> {
    const next = this.#toGeneration(id, session);
    if (next.ttlMs === 0) return this.#expire(id, expected);
    const isRegenerated = next.generation !== expected;
    const state = this.#findState(id, session) ?? { id, isLogin: isRegenerated };
    const content = describeContent(next.record);
    const isUnchanged = content === state.content;
    // A write that fails may still be applied, so the stored content is unknown until it succeeds.
    delete state.content;
    let isSaved: boolean;
    // A generation without data is not a login. The next save, which adds the user, waits for replication.
    if (isRegenerated) isSaved = await this.#generations.replace(expected, next, hasData(next.record));
    // With `rolling`, every request saves. A renewal does not overwrite the change of a concurrent request.
    else if (isUnchanged) isSaved = await this.#generations.renew(next);
    else isSaved = await this.#generations.update(next, state.isLogin);
    state.content = content;
    this.#states.set(session, state);
    return isSaved;
  }

  /** Ends a session whose cookie has a past date, unless it has a later generation. */
  async #expire(id: string, expected: string): Promise<boolean> {
    const current = await this.#generations.load(id);
    if (!current || getGeneration(id, current) !== expected) return false;
    await this.#generations.end(id);
    return true;
  }

  #findState(id: string, session: FastifySession): StoredState | undefined {
    const marker = session.__rumeur;
    const state = this.#states.get(session) ?? (marker && this.#states.get(marker));
    return state?.id === id ? state : undefined;
  }

  #toGeneration(id: string, session: FastifySession): SessionGeneration {
    const record = toRecord(session);
    // A deep copy of the marker has lost its `toJSON`.
    Reflect.deleteProperty(record, '__rumeur');
    return { id, generation: getGeneration(id, session), record, ttlMs: this.#records.getTtl(session) };
  }
}

const getGeneration = (id: string, session: FastifySession): string =>
  session.__fastifySessionMetadata?.generation ?? id;

const hasData = (record: WebSession): boolean =>
  Object.keys(record).some((name) => name !== 'cookie' && name !== '__fastifySessionMetadata');

/** Returns a session as text, without the dates that Fastify moves in each request. */
function describeContent(record: WebSession): string {
  const expires = hasMaxAge(record) ? undefined : record.cookie?.expires;
  return JSON.stringify({ ...record, cookie: { ...record.cookie, expires, originalExpires: undefined } });
}

/**
 * Returns the request of a session of a version before 11.2. Those versions pass a store nothing else that
 * identifies a regeneration. The symbol is private to them, but later versions do not take this path.
 */
function findLegacyRequest(session: FastifySession): { session?: FastifySession | null } | undefined {
  if (session.__fastifySessionMetadata) return undefined;
  const symbol = Object.getOwnPropertySymbols(session).find(({ description }) => description === 'request');
  return symbol && (Reflect.get(session, symbol) as object);
}
