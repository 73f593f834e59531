import { estimateOpSize, type RawLocalOp } from '../../../model/write-op.ts';

/** A smaller write is not tracked. Writing it again costs little more than any other call. */
const MIN_TRACKED_BYTES = 1024;

/**
 * The sizes of the large writes that the store may not show yet, by key. The limits on pending requests bound
 * this table.
 */
export class PendingValues {
  readonly #bytes = new Map<string, number>();

  getBytes(bucket: string, key: string): number {
    return this.#bytes.get(`${bucket} ${key}`) ?? 0;
  }

  /** Counts each op until `written` settles. */
  trackOps(bucket: string, ops: readonly RawLocalOp[], written: Promise<unknown>): void {
    for (const op of ops) {
      if ('value' in op) this.track(bucket, op.key, op.value?.length ?? 0, written);
      else if ('patch' in op) this.track(bucket, op.key, estimateOpSize(op), written);
    }
  }

  /** Counts `bytes` for the key until `written` settles. */
  track(bucket: string, key: string, bytes: number, written: Promise<unknown>): void {
    if (bytes < MIN_TRACKED_BYTES) return;
    this.#add(bucket, key, bytes);
    const release = (): void => this.#add(bucket, key, -bytes);
    written.then(release, release);
  }

  #add(bucket: string, key: string, bytes: number): void {
    const total = this.getBytes(bucket, key) + bytes;
    if (total === 0) this.#bytes.delete(`${bucket} ${key}`);
    else this.#bytes.set(`${bucket} ${key}`, total);
  }
}
