import { Buffer } from 'node:buffer';
import { equalBytes } from '../src/model/base/bytes.ts';
import { Frame } from '../src/protocol/frame/frame.ts';
import { HOPS_OFFSET } from '../src/protocol/frame/layout.ts';
import type { PeerId } from '../src/model/base/ids.ts';
import type { MemberRecord } from '../src/protocol/member-records.ts';

/** The cache size, which is far larger than the number of frames in flight at any time. */
const MAX_CACHED_FRAMES = 4096;
/** The cache key is a prefix of the frame. A hit is then compared in full. */
const MAX_KEY_BYTES = 64;

/**
 * A frame decoder shared by all peers of a simulation. Each frame is decoded only once, and all stores share
 * the decoded entries. The cache matches frames by their bytes, so a peer gets exactly the result that it
 * would have decoded itself.
 */
export class FrameCache {
  readonly #frames = new Map<string, Frame>();

  /** @throws MalformedMessage */
  readonly open = (message: Uint8Array): Frame => {
    // Ignore the hop count, which differs between copies.
    const rest = message.subarray(HOPS_OFFSET + 1);
    const keyLength = Math.min(MAX_KEY_BYTES, rest.length);
    const key = Buffer.from(rest.buffer, rest.byteOffset, keyLength).toString('latin1');
    const cached = this.#frames.get(key);
    if (cached && equalBytes(cached.bytes.subarray(HOPS_OFFSET + 1), rest)) return cached;
    const frame = Frame.open(message);
    if (this.#frames.size >= MAX_CACHED_FRAMES) {
      const [oldestKey = ''] = this.#frames.keys();
      this.#frames.delete(oldestKey);
    }
    this.#frames.set(key, frame);
    return frame;
  };
}

/**
 * Lets all simulated peers share one copy of each cluster member's latest announcement. Without this cache,
 * each of 1,000 peers would store a separate copy of every member's version vector.
 *
 * The cache identifies an announcement only by its sender and its announcement number. Do not use the cache
 * in simulations that restore backups or forge messages, because two different announcements can then have
 * the same number.
 */
export class AnnouncementCache {
  readonly #latest = new Map<PeerId, MemberRecord>();

  /**
   * If the member announcement in `record` is already cached, returns a record that shares the cached version
   * vectors and writer ids. Otherwise returns `record` unchanged.
   */
  readonly intern = (record: MemberRecord): MemberRecord => {
    const cached = this.#latest.get(record.peer);
    if (cached?.number === record.number) {
      return { ...record, vectors: cached.vectors, writerIds: cached.writerIds };
    }
    if (!cached || cached.number < record.number) this.#latest.set(record.peer, record);
    return record;
  };
}
