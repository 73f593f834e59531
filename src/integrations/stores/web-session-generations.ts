/**
 * Sessions that keep their id when they are regenerated, as in `@fastify/session` 11.2.
 *
 * Each *generation* has the active key and the data key that `web-session-records.ts` describes. One more active
 * key covers all generations, so that a logout also ends a generation that it has not seen. If two peers
 * replace one generation concurrently, either of them may have meant a logout. A session with two active
 * generations is therefore invalid.
 */
import type { Bucket } from '../../contract/database.js';
import { MAX_LIST } from '../../contract/limits.js';
import type { KeyChange, KeyValue } from '../../contract/types/options.js';
import { encodeId, toTtl } from './conversions.js';
import { hasCode } from './has-code.js';
import { type WebSessionRecords, toDelete, type WebSession } from './web-session-records.js';

/** One generation of a session, as a request saves it. */
export interface WebSessionGeneration {
  readonly id: string;
  readonly generation: string;
  readonly record: WebSession;
  readonly ttlMs: number;
}

/**
 * The active key of a generation outlives its data. Otherwise the later of two concurrent generations would
 * become valid when the earlier one expires.
 */
const toGenerationTtl = (ttlMs: number): number => toTtl(2 * ttlMs);

/** The methods that return a boolean return false if the generation has ended. */
export class WebSessionGenerations {
  readonly #bucket: Bucket<unknown>;
  readonly #records: WebSessionRecords;
  readonly #prefix: string;
  /** The first read finds out the policy. */
  #mayBeLeaderBucket = true;

  constructor(bucket: Bucket<unknown>, records: WebSessionRecords, prefix: string) {
    this.#bucket = bucket;
    this.#records = records;
    this.#prefix = prefix;
  }

  /** Returns the data entry of a valid session. */
  async read(id: string): Promise<KeyValue<unknown> | undefined> {
    const keys = this.#getKeys(id);
    const entries = await this.#scan(id);
    if (!entries.some(({ key }) => key === keys.active)) return undefined;
    const [current, concurrent] = entries.filter(({ key }) => key.startsWith(keys.generationPrefix));
    if (!current) return undefined;
    // A session with two active generations is invalid.
    if (concurrent) return undefined;
    const dataKey = keys.data(current.value as string);
    return entries.find(({ key }) => key === dataKey);
  }

  /** Starts a session, and replaces any that has the same id. */
  async create(next: WebSessionGeneration): Promise<void> {
    const active = { key: this.#getKeys(next.id).active, value: true, ttlMs: next.ttlMs };
    await this.#deleteKeys(next.id);
    await this.#bucket.batch([active, ...this.#listWrites(next)]);
  }

  /** Ends the generation `previous`, and starts the next one. */
  async replace(previous: string, next: WebSessionGeneration): Promise<boolean> {
    const keys = this.#getKeys(next.id);
    const changes = [
      { ...toDelete(keys.data(previous)), ifVersion: '*' },
      toDelete(keys.generation(previous)),
      ...this.#listWrites(next),
    ];
    const isReplaced = await this.#records.update(changes);
    return isReplaced && this.#records.renew(keys.active, next.ttlMs);
  }

  async update(next: WebSessionGeneration): Promise<boolean> {
    const { id, generation, record, ttlMs } = next;
    const change = { key: this.#getKeys(id).data(generation), value: record, ttlMs, ifVersion: '*' };
    const isUpdated = await this.#records.update([change]);
    return isUpdated && this.#renewActiveKeys(next);
  }

  async renew(next: WebSessionGeneration): Promise<boolean> {
    const isRenewed = await this.#records.renew(this.#getKeys(next.id).data(next.generation), next.ttlMs);
    return isRenewed && this.#renewActiveKeys(next);
  }

  async end(id: string): Promise<void> {
    await this.#records.end(id, [this.#getKeys(id).active]);
    await this.#deleteKeys(id);
  }

  /** Call this after the write of the data key, so that an ended generation cannot shorten its successor. */
  async #renewActiveKeys({ id, generation, ttlMs }: WebSessionGeneration): Promise<boolean> {
    const keys = this.#getKeys(id);
    const found = await Promise.all([
      this.#records.renew(keys.active, ttlMs),
      this.#records.renew(keys.generation(generation), toGenerationTtl(ttlMs)),
    ]);
    return found.every(Boolean);
  }

  async #deleteKeys(id: string): Promise<void> {
    const entries = await this.#scan(id);
    if (entries.length > 0) await this.#bucket.batch(entries.map(({ key }) => toDelete(key)));
  }

  #listWrites({ id, generation, record, ttlMs }: WebSessionGeneration): KeyChange[] {
    const keys = this.#getKeys(id);
    return [
      { key: keys.generation(generation), value: generation, ttlMs: toGenerationTtl(ttlMs) },
      { key: keys.data(generation), value: record, ttlMs },
    ];
  }

  async #scan(id: string): Promise<KeyValue<unknown>[]> {
    const range = { prefix: this.#getKeys(id).prefix, limit: MAX_LIST };
    if (this.#mayBeLeaderBucket) {
      try {
        return await this.#bucket.entries({ ...range, consistency: 'linearizable' }).toArray();
      } catch (error) {
        if (!hasCode(error, 'UNSUPPORTED_BY_POLICY')) throw error;
        this.#mayBeLeaderBucket = false;
      }
    }
    return this.#bucket.entries(range).toArray();
  }

  #getKeys(id: string) {
    // The hash tag keeps the keys of a session in one shard.
    const prefix = `${this.#prefix}{${encodeId(id)}}:`;
    const generationPrefix = `${prefix}active:`;
    return {
      prefix,
      generationPrefix,
      active: `${prefix}active`,
      generation: (generation: string) => generationPrefix + encodeId(generation),
      data: (generation: string) => `${prefix}data:${encodeId(generation)}`,
    };
  }
}
