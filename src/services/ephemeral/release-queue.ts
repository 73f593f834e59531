import { setTimeout as sleep } from 'node:timers/promises';
import type { Engine } from '../../runtime/engine.ts';
import type { EphemeralKey } from './ephemeral-key-index.ts';
import { findCopyError } from '../kv/reads/find-copy-error.ts';

const MAX_KEYS_PER_COMMIT = 250;
/** The commits of a round share one flush, so that releases keep up with clients that write in parallel. */
const MAX_COMMITS_PER_ROUND = 16;
const RETRY_MS = 1_000;

/** Writes the releases of ephemeral keys, and retries while this peer cannot write. */
export class ReleaseQueue {
  readonly #engine: Engine;
  readonly #queued = new Set<EphemeralKey>();
  /** Resolves when the queue is empty. It is `undefined` while the queue is idle. */
  draining: Promise<void> | undefined;

  constructor(engine: Engine) {
    this.#engine = engine;
  }

  add(keys: Iterable<EphemeralKey>): void {
    for (const key of keys) this.#queued.add(key);
    if (this.#queued.size > 0) this.draining ??= this.#drain();
  }

  /** Removes a key whose value has changed in the meantime. */
  cancel(key: EphemeralKey): void {
    this.#queued.delete(key);
  }

  async #drain(): Promise<void> {
    // Wait for the caller to finish, so that all of its keys share commits.
    await Promise.resolve();
    while (this.#queued.size > 0 && !this.#engine.closedError) {
      // The status and the health probes already report why a write fails.
      await this.#writeRound().catch(() => sleep(RETRY_MS, undefined, { ref: false }));
    }
    this.draining = undefined;
  }

  async #writeRound(): Promise<void> {
    const batches: EphemeralKey[][] = [];
    const latestBatches = new Map<string, EphemeralKey[]>();
    for (const key of this.#queued) {
      const batch = latestBatches.get(key.bucket);
      if (batch && batch.length < MAX_KEYS_PER_COMMIT) {
        batch.push(key);
        continue;
      }
      if (batches.length >= MAX_COMMITS_PER_ROUND) break;
      const newBatch = [key];
      batches.push(newBatch);
      latestBatches.set(key.bucket, newBatch);
    }
    await Promise.all(batches.map((batch) => this.#writeBatch(batch)));
  }

  async #writeBatch(batch: readonly EphemeralKey[]): Promise<void> {
    const ops = batch.map(({ key, version, owner }) => ({ key, invalidates: version, owner }));
    const { bucket } = batch[0] as EphemeralKey;
    // A copy that does not serve accepts no writes. `RemoteKeys` or another holder releases its keys.
    if (!findCopyError(this.#engine, bucket)) await this.#engine.write(bucket, ops, () => undefined);
    for (const key of batch) this.#queued.delete(key);
  }
}
