import { setTimeout as sleep } from 'node:timers/promises';
import type { Database } from '../../../src/index.ts';
import { eventually } from '../../tools/eventually.ts';
import { readErrorCode } from '../sample/feature.ts';
import { PATIENT } from '../sample/sample-cluster.ts';

export const LOAD_PREFIX = 'load:';
/** A plain, a leader and a sharded bucket. */
export const LOAD_BUCKETS = ['default', 'bank', 'shards'] as const;
const PAUSE_MS = 20;

/** Writes new keys until it is stopped, and remembers which writes were acknowledged. */
export class Load {
  readonly acknowledged = { default: [] as string[], bank: [] as string[], shards: [] as string[] };
  readonly errorCodes = new Set<unknown>();
  readonly #writers: Promise<void>[];
  #isStopped = false;

  constructor(db: Database) {
    this.#writers = LOAD_BUCKETS.map(async (bucket) => {
      for (let i = 0; !this.#isStopped; i++) {
        const key = `${LOAD_PREFIX}${i}`;
        const code = await readErrorCode(db.set(key, i, { bucket }));
        if (code === 'no error') this.acknowledged[bucket].push(key);
        else this.errorCodes.add(code);
        await sleep(PAUSE_MS);
      }
    });
  }

  async waitForProgress(): Promise<void> {
    for (const keys of Object.values(this.acknowledged)) {
      const goal = keys.length + 10;
      await eventually('more writes are acknowledged', () => keys.length >= goal, PATIENT);
    }
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    await Promise.all(this.#writers);
  }
}
