import type { BucketName } from '../../../src/model/base/ids.ts';
import type { Entry } from '../../../src/model/entry.ts';
import type { VersionVector } from '../../../src/model/vector/version-vector.ts';
import { RecordReader } from '../../../src/storage/log/record-codec.ts';
import type { DiskCorruption } from '../../../simulator/disk/sim-disk.ts';
import type { SimPeer } from '../../../simulator/sim-peer.ts';
import type { World } from '../../../simulator/world.ts';
import { flushedVector } from './tombstones.ts';

interface TrackedAck {
  readonly peer: SimPeer;
  readonly name: BucketName;
  readonly entry: Entry;
}

/**
 * Describes what a store contained before it was corrupted. Salvage may recover those writes from its files.
 */
interface CorruptedStore {
  readonly vectors: ReadonlyMap<BucketName, VersionVector>;
  /**
   * The bucket and key of each write that may be unreadable. `undefined` means that all writes are at risk.
   */
  readonly touched: ReadonlySet<string> | undefined;
}

/**
 * Tracks the acknowledged writes that the cluster must not lose. A write is no longer tracked once the
 * injected faults have destroyed every copy of it.
 */
export class AcknowledgedWrites {
  readonly #world: World;
  readonly #corruptedStores = new Map<SimPeer, CorruptedStore>();
  /** The corruptions that hit a running peer. The peer may acknowledge the affected writes afterwards. */
  readonly #undetected: { peer: SimPeer; incarnation: number; store: CorruptedStore }[] = [];
  all: TrackedAck[] = [];

  constructor(world: World) {
    this.#world = world;
  }

  /**
   * Tracks a write, unless corruption destroyed its only copy between the flush of its log record and the
   * acknowledgement. The acknowledgement can come much later, if it waits for the flush of a later record.
   */
  add(ack: TrackedAck): void {
    const wasHit = this.#undetected.some(({ peer, incarnation, store }) => {
      const isSameProcess = peer === ack.peer && incarnation === ack.peer.incarnation;
      return isSameProcess && hadWrite(store, ack) && isAtRisk(store, ack);
    });
    if (!wasHit || this.#hasCopy(ack)) this.all.push(ack);
  }

  /** Call this when the peer's disk is wiped or restored from a backup. */
  diskReplaced(peer: SimPeer): void {
    this.#corruptedStores.delete(peer);
    this.all = this.all.filter((ack) => this.#hasCopy(ack));
  }

  corrupted(peer: SimPeer, corruption: DiskCorruption): void {
    const vectors = new Map(
      this.#world.buckets.map((name) => [name, flushedVector(peer, name).clone()] as const),
    );
    const former = this.#corruptedStores.get(peer);
    const touched = findAffectedKeys(peer, corruption);
    if (peer.running) {
      const store = {
        vectors: new Map([...vectors].map(([name, vector]) => [name, vector.clone()] as const)),
        touched: touched && new Set(touched),
      };
      this.#undetected.push({ peer, incarnation: peer.incarnation, store });
    }
    for (const key of former?.touched ?? []) touched?.add(key);
    const isUnknown = former !== undefined && former.touched === undefined;
    for (const [name, vector] of former?.vectors ?? []) vectors.get(name)?.merge(vector);
    this.#corruptedStores.set(peer, { vectors, touched: isUnknown ? undefined : touched });
    this.all = this.all.filter((ack) => this.#hasCopy(ack));
  }

  /** Returns whether any disk holds an intact copy of the write. */
  #hasCopy(ack: TrackedAck): boolean {
    return this.#world.peers.some((peer) => {
      if (!peer.options.durable) return false;
      const former = this.#corruptedStores.get(peer);
      if (!former) return flushedVector(peer, ack.name).covers(ack.entry);
      return hadWrite(former, ack) && !isAtRisk(former, ack);
    });
  }
}

function hadWrite({ vectors }: CorruptedStore, { name, entry }: TrackedAck): boolean {
  return vectors.get(name)?.covers(entry) ?? false;
}

function isAtRisk({ touched }: CorruptedStore, { name, entry }: TrackedAck): boolean {
  return touched === undefined || touched.has(`${name} ${entry.key}`);
}

/**
 * Returns the keys of all log records that overlap the corrupted byte range. If that range is in the newest
 * segment, the result also includes the keys of all later records. Replay may discard those records, because
 * it can mistake the corruption for an incomplete write at the end of the log.
 */
export function findAffectedKeys(peer: SimPeer, { name, from, to }: DiskCorruption): Set<string> | undefined {
  const file = peer.disk.files.get(name);
  const touched = new Set<string>();
  if (!file) return touched;
  const segments = [...peer.disk.files.keys()].filter((fileName) => fileName.endsWith('.log'));
  const isNewest = segments.at(-1) === name;
  const reader = new RecordReader({ read: (_, at, length) => file.read(at, length) }, name);
  let end = 0;
  for (let record = reader.read(0, 'headers'); record; record = reader.read(end, 'headers')) {
    const start = end;
    end += record.length;
    if (end <= from) continue;
    if (start >= to && !isNewest) continue;
    // A directory may still contain files from a previous store, and only the new store's first checkpoint
    // marks where the new store begins. If that checkpoint is corrupted, any key may be affected.
    if (record.kind === 'checkpoint' && record.metadata.segments.length === 0) return undefined;
    if (record.kind === 'checkpoint') continue;
    for (const frame of record.frames) {
      for (const key of frame.keys()) touched.add(`${frame.bucket} ${key}`);
    }
    for (const [bucket, key] of record.metadata.removed ?? []) touched.add(`${bucket} ${key}`);
  }
  return touched;
}
