import type { OriginId } from '../../model/base/ids.js';
import { ShardedMap } from '../../model/base/sharded-map.js';
import { SortedKeys } from '../../replica/state/sorted-keys.js';
import { type FrameLocation, OriginFrames } from './origin-frames.js';

/** The slots of the live writes of a key. Most keys have exactly one. */
export type Slots = number | readonly number[];

/**
 * Heap bytes of a key without its characters: the string's header, the map entry and the slot in the order.
 */
const KEY_BYTES = 72;

/** What is known in memory of a bucket: of each key where its writes lie, of each origin its frames. */
export class BucketIndex {
  readonly slots = new ShardedMap<Slots>();
  readonly order = new SortedKeys();
  readonly #origins = new Map<OriginId, OriginFrames>();
  /** Estimated heap bytes of the keys. */
  keyBytes = 0;

  get origins(): Iterable<OriginId> {
    return this.#origins.keys();
  }

  getFrames(origin: OriginId): OriginFrames | undefined {
    return this.#origins.get(origin);
  }

  add(location: FrameLocation): void {
    const { origin } = location.frame;
    let frames = this.#origins.get(origin);
    if (frames === undefined) this.#origins.set(origin, (frames = new OriginFrames()));
    frames.add(location);
  }

  /** Takes the frames of a segment out, of which nothing stands. */
  forget(segment: number): void {
    for (const [origin, frames] of this.#origins) if (!frames.forget(segment)) this.#origins.delete(origin);
  }

  /** A write stands under a key under which nothing stood. */
  insert(key: string, slot: number): void {
    this.slots.set(key, slot);
    this.order.add(key);
    this.keyBytes += KEY_BYTES + key.length;
  }

  /** Nothing stands under the key any more. */
  remove(key: string): void {
    this.slots.delete(key);
    this.order.remove(key);
    this.keyBytes -= KEY_BYTES + key.length;
  }
}
