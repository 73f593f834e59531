/**
 * `rumeur/fastify-session`: a store for `@fastify/session`.
 *
 * The plugin keeps the id of a session when it regenerates it, and changes only its *generation*. So the active
 * key (see `stores/web-session-records.ts`) holds the current generation, and each generation has its own data
 * key. A write on condition that this data key exists is the compare-and-set that the plugin asks for.
 *
 * A regeneration must write the active key, and so can override a concurrent logout. A regenerated session therefore
 * also needs its *origin key*, which a logout deletes, and a regeneration only renews.
 *
 * @packageDocumentation
 */
import { createOldVersionError } from '../plumbing/optional-packages.ts';
import type { KeyChange, KeyValue } from '../contract/types/options.ts';
import type { BucketSource } from './arguments.ts';
import { encodeId, settle, type StoreCallback } from './stores/conversions.ts';
import {
  hasMaxAge,
  joinEntries,
  type SessionKeys,
  type SessionStoreOptions,
  toRecord,
  type WebSession,
  WebSessionRecords,
} from './stores/web-session-records.ts';

export type { SessionStoreOptions };

/** A read that is this recent is not repeated. The network can reorder two responses by as much. */
const RECENT_READ_MS = 50;

/** The tag of an active key that a regeneration has written. */
const REGENERATED = 'rumeur:regenerated-session';

const isRegenerated = (active: KeyValue<unknown> | undefined): boolean =>
  active?.tags?.includes(REGENERATED) ?? false;

/** The members that the plugin documents for stores and applications. */
interface FastifySession extends WebSession {
  readonly __fastifySessionMetadata?: { readonly generation: string };
  isModified?(): boolean;
}

/**
 * Stores the sessions of `@fastify/session` in a bucket with the policy `lww` or `leader`. Each session
 * expires with its cookie.
 *
 * ```ts
 * await app.register(session, { secret, store: new RumeurSessionStore(db) });
 * ```
 *
 * The methods pass the errors of the database to their callbacks. See docs/reference/adapters.md.
 */
export class RumeurSessionStore {
  readonly #records: WebSessionRecords;

  /** @throws `ARGUMENT_INVALID` */
  constructor(source: BucketSource, options: SessionStoreOptions = {}) {
    this.#records = new WebSessionRecords(source, options);
  }

  /** Reads a session. The result is `null` if the session does not exist. The type `S` is not checked. */
  get<S extends object | null>(id: string, callback: StoreCallback<S>): void {
    settle(this.#load(id) as Promise<S>, callback);
  }

  /** Starts a session, and replaces any that has the same id. */
  set(id: string, session: object, callback: StoreCallback): void {
    settle(this.#create(id, session), callback);
  }

  /** Saves or regenerates a session. Fails with the code `ENOENT` if `expectedGeneration` has ended. */
  compareAndSet(id: string, expectedGeneration: string, session: object, callback: StoreCallback): void {
    const saved = this.#save(id, expectedGeneration, session).then((isSaved) => {
      if (!isSaved) throw Object.assign(new Error('the session has ended'), { code: 'ENOENT' });
    });
    settle(saved, callback);
  }

  /** Ends a session, whatever its generation. */
  destroy(id: string, callback: StoreCallback): void {
    settle(this.#end(id), callback);
  }

  async #load(id: string): Promise<WebSession | null> {
    const session = await this.#read(id);
    // Fastify would regenerate an expired session, and fail the request if the keys expire meanwhile.
    if (!session || this.#records.getTtl(session) === 0) return null;
    return session;
  }

  async #read(id: string): Promise<WebSession | null> {
    const records = this.#records;
    const { active: activeKey, origin: originKey } = this.#getKeys(id, id);
    // The generation rarely changes, so all reads can usually share a round trip.
    const likely = records.getLoaded(activeKey);
    const [active, likelyData, likelyOrigin] = await Promise.all([
      records.read(activeKey),
      likely && records.read(likely.dataKey),
      likely?.needsOrigin ? records.read(originKey) : undefined,
    ]);
    if (typeof active?.value !== 'string') return records.load(activeKey, undefined);
    const dataKey = this.#getKeys(id, active.value).data;
    const needsOrigin = isRegenerated(active);
    const [data, origin] = await Promise.all([
      dataKey === likely?.dataKey ? likelyData : records.read(dataKey),
      needsOrigin ? (likelyOrigin ?? records.read(originKey)) : undefined,
    ]);
    const entry = joinEntries(active, data);
    return records.load(activeKey, needsOrigin ? joinEntries(origin, entry) : entry, needsOrigin);
  }

  async #create(id: string, session: FastifySession): Promise<void> {
    // Older versions have no generations and save with `set`, so a concurrent save would undo a logout.
    const isFromOldPlugin = 'isModified' in session && !session.__fastifySessionMetadata;
    if (isFromOldPlugin) throw createOldVersionError('@fastify/session', '11.2');
    const ttlMs = this.#records.getTtl(session);
    if (ttlMs === 0) return this.#end(id);
    const previous = await this.#readGeneration(id);
    if (previous !== undefined) await this.#records.bucket.delete(this.#getKeys(id, previous).data);
    const generation = getGeneration(id, session);
    await this.#records.create(this.#getKeys(id, generation), generation, session, ttlMs);
  }

  /** @returns false if the generation `expected` has ended */
  async #save(id: string, expected: string, session: FastifySession): Promise<boolean> {
    const keys = this.#getKeys(id, expected);
    const ttlMs = this.#records.getTtl(session);
    if (ttlMs === 0) {
      return this.#records.tryBatch(keys, [
        { key: keys.data, deleted: true, ifVersion: '*' },
        { key: keys.active, deleted: true },
        { key: keys.origin, deleted: true },
      ]);
    }

    if (getGeneration(id, session) !== expected) return this.#regenerate(id, keys, session, ttlMs);
    const isUnchanged = await this.#isUnchanged(keys, session);
    if (!isUnchanged) return this.#records.update(keys, session, ttlMs);
    // Fastify would resend the cookie of an ended generation, and so replace the cookie of a later login.
    if (!this.#wasJustRead(keys) && (await this.#readGeneration(id)) !== expected) return false;
    // A cookie with a fixed date has nothing to renew.
    if (session.cookie?.expires && !hasMaxAge(session)) return true;
    // With `rolling`, every request saves. A renewal does not overwrite the change of a concurrent request.
    return this.#records.renew(keys, ttlMs);
  }

  /** @param keys those of the generation that ends */
  async #regenerate(
    id: string,
    keys: Required<SessionKeys>,
    session: FastifySession,
    ttlMs: number,
  ): Promise<boolean> {
    const generation = getGeneration(id, session);
    const changes: KeyChange[] = [
      { key: keys.data, deleted: true, ifVersion: '*' },
      { key: keys.active, value: generation, ttlMs, ifVersion: '*', tags: [REGENERATED] },
      { key: this.#getKeys(id, generation).data, value: toRecord(session), ttlMs },
    ];
    const hasOrigin = await this.#records.renewOrigin(keys, ttlMs);
    if (!hasOrigin) {
      if (isRegenerated(await this.#records.read(keys.active))) return false;
      // A session that release 0.1.0 has stored has no origin key.
      changes.push({ key: keys.origin, value: true, ttlMs });
    }
    const isWritten = await this.#records.tryBatch(keys, changes);
    // A repeated batch fails its condition if the first attempt has succeeded.
    return isWritten || (await this.#readGeneration(id)) === generation;
  }

  #wasJustRead(keys: SessionKeys): boolean {
    const loaded = this.#records.getLoaded(keys.active);
    return loaded?.dataKey === keys.data && performance.now() - loaded.readAt < RECENT_READ_MS;
  }

  async #isUnchanged(keys: SessionKeys, session: FastifySession): Promise<boolean> {
    if (session.isModified?.() !== false) return false;
    // `isModified` ignores the cookie.
    const loaded = this.#records.getLoaded(keys.active);
    const stored = loaded?.dataKey === keys.data ? loaded : await this.#records.readValue(keys.data);
    return stored !== undefined && describeCookie(stored as WebSession) === describeCookie(session);
  }

  async #end(id: string): Promise<void> {
    const generation = await this.#readGeneration(id);
    await this.#records.end(this.#getKeys(id, generation ?? id));
  }

  async #readGeneration(id: string): Promise<string | undefined> {
    const value = await this.#records.readValue(this.#records.getKeys(id).active);
    return typeof value === 'string' ? value : undefined;
  }

  #getKeys(id: string, generation: string): Required<SessionKeys> {
    const { active, data } = this.#records.getKeys(id);
    const { prefixes } = this.#records;
    const origin = prefixes.origin + active.slice(prefixes.active.length);
    return { active, data: `${data}:${encodeId(generation)}`, origin };
  }
}

const getGeneration = (id: string, session: FastifySession): string =>
  session.__fastifySessionMetadata?.generation ?? id;

/** Returns the options of a session's cookie as text, without the dates that move in each request. */
function describeCookie(session: WebSession): string {
  const cookie = session.cookie?.toJSON?.() ?? session.cookie;
  const expires = hasMaxAge(session) ? undefined : session.cookie?.expires;
  return JSON.stringify({ ...cookie, expires, originalExpires: undefined });
}
