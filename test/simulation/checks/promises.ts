import type { BucketName } from '../../../src/model/base/ids.js';
import type { Entry } from '../../../src/model/entry.js';
import type { VersionVector } from '../../../src/model/vector/version-vector.js';
import { type LogRecord, RecordReader } from '../../../src/storage/log/record-codec.js';
import type { DiskDamage } from '../../../simulator/disk/disk.js';
import type { SimPeer } from '../../../simulator/sim-peer.js';
import type { World } from '../../../simulator/world.js';
import { flushedVector } from './tombstones.js';

interface Kept {
  readonly peer: SimPeer;
  readonly name: BucketName;
  readonly entry: Entry;
}

/** What a damaged store held, and may be put back. */
interface Former {
  readonly vectors: ReadonlyMap<BucketName, VersionVector>;
  /** Keys of which something may be unreadable, as bucket and key; `undefined`: nobody knows. */
  readonly touched: ReadonlySet<string> | undefined;
}

/** Writes whose callers were told that they are done, as long as some disk has them: what none has any more nobody can be blamed for. */
export class Promises {
  readonly #world: World;
  readonly #formers = new Map<SimPeer, Former>();
  all: Kept[] = [];

  constructor(world: World) {
    this.#world = world;
  }

  /** What was on the disk of this peer is gone. */
  diskReplaced(peer: SimPeer): void {
    this.#formers.delete(peer);
    this.#forgetLost();
  }

  damaged(peer: SimPeer, damage: DiskDamage): void {
    const vectors = new Map(
      this.#world.buckets.map((name) => [name, flushedVector(peer, name).clone()] as const),
    );
    const former = this.#formers.get(peer);
    const touched = touchedBy(peer, damage);
    for (const key of former?.touched ?? []) touched?.add(key);
    const isUnknown = former !== undefined && former.touched === undefined;
    for (const [name, vector] of former?.vectors ?? []) vectors.get(name)?.merge(vector);
    this.#formers.set(peer, { vectors, touched: isUnknown ? undefined : touched });
    this.#forgetLost();
  }

  #forgetLost(): void {
    const lasting = this.#world.peers.filter(({ options }) => options.durable);
    const disks = lasting.map((peer) => (name: BucketName, entry: Entry): boolean => {
      const former = this.#formers.get(peer);
      if (!former) return flushedVector(peer, name).covers(entry);
      if (former.touched?.has(`${name} ${entry.key}`) !== false) return false;
      return former.vectors.get(name)?.covers(entry) === true;
    });
    this.all = this.all.filter(({ name, entry }) => disks.some((has) => has(name, entry)));
  }
}

/** The keys in all records that reach into these bytes; behind them the newest segment may be taken for torn. */
export function touchedBy(peer: SimPeer, { name, from, to }: DiskDamage): Set<string> | undefined {
  const file = peer.disk.files.get(name);
  const touched = new Set<string>();
  if (!file) return touched;
  const isNewest = [...peer.disk.files.keys()].filter((other) => other.endsWith('.log')).at(-1) === name;
  const reader = new RecordReader({ read: (_, at, length) => file.read(at, length) }, name);
  for (let at = 0, record: LogRecord | undefined; (record = reader.read(at, false)); at += record.length) {
    if (at + record.length <= from || (at >= to && !isNewest)) continue;
    // The first head of a life tells it from the one before.
    if (record.kind === 'checkpoint' && record.metadata.segments.length === 0) return undefined;
    if (record.kind === 'checkpoint') continue;
    for (const frame of record.frames) for (const key of frame.keys()) touched.add(`${frame.bucket} ${key}`);
    for (const [bucket, key] of record.metadata.gone ?? []) touched.add(`${bucket} ${key}`);
  }
  return touched;
}
