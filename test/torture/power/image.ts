import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Random } from '../../../src/model/base/random.js';
import { MemoryFileSystem } from '../../../src/storage/log/memory-file-system.js';
import type { FileIdentity } from '../../../src/storage/log/file-system.js';
import { Disk, type DiskFile } from '../../simulation/log/disk.js';
import type { DiskEvent, MarkedFile } from './recorder.js';

/** What a disk writes whole. */
const BLOCKS = [512, 4096];

/** What is on the disk after the power has failed. */
export type Files = ReadonlyMap<string, MarkedFile>;

/** One life of a peer, from what it found on its disk. */
export interface Recording {
  readonly base: Files;
  /** By key: the last write that is known to have been there then. */
  readonly floor: ReadonlyMap<string, number>;
  readonly events: readonly DiskEvent[];
  /** The number of its first write. */
  readonly first: number;
}

/** A moment at which the power fails, and what is there then. */
export interface Image {
  /** So many events had happened. */
  readonly moment: number;
  readonly files: Files;
}

/**
 * Draws a moment, half of the time the one right after an acknowledgement, and what is on the disk then.
 * @param isHonest whether the disk kept its word about flushes
 */
export function drawImage(recording: Recording, random: Random, isHonest = true): Image {
  const { events } = recording;
  const acks = events.flatMap(({ kind }, index) => (kind === 'acked' ? [index + 1] : []));
  const isAtAck = random.float() < 0.5;
  const moment = (isAtAck ? random.pick(acks) : undefined) ?? random.integer(0, events.length);
  return { moment, files: filesAfter(recording, moment, random, isHonest) };
}

/** Draws what is on the disk when the power fails at this moment. */
export function filesAfter(
  { base, events }: Recording,
  moment: number,
  random: Random,
  isHonest = true,
): Files {
  const disk = new Disk(random, random.pick(BLOCKS));
  for (const [name, { bytes, ...mark }] of base) {
    const file = disk.create(name);
    disk.append(file, bytes);
    Object.assign(file, mark, { flushed: bytes.length });
  }
  disk.flushDirectory()();
  play(disk, isHonest ? events.slice(0, moment) : events.slice(0, moment).filter(isNoFlush));
  disk.losePower();
  const files = [...disk.names].map(
    ([name, { bytes, inode, changed }]) => [name, { bytes, inode, changed }] as const,
  );
  return new Map(files);
}

const isNoFlush = ({ kind }: DiskEvent): boolean => kind !== 'flushed' && kind !== 'flushed names';

function play(disk: Disk, events: readonly DiskEvent[]): void {
  const flushes = new Map<number, () => void>();
  const fileNamed = (name: string): DiskFile | undefined => disk.names.get(name);
  for (const event of events) {
    if (event.kind === 'create') disk.create(event.name).inode = event.inode;
    else if (event.kind === 'append') {
      const file = fileNamed(event.name) as DiskFile;
      disk.append(file, event.bytes);
      file.changed = event.changed;
    } else if (event.kind === 'flushed') {
      // One that was removed meanwhile needs nothing.
      const file = fileNamed(event.name);
      if (file) file.flushed = event.size;
    } else if (event.kind === 'flushing names') flushes.set(event.flush, disk.flushDirectory());
    else if (event.kind === 'flushed names') flushes.get(event.flush)?.();
    else if (event.kind === 'remove') for (const name of event.names) disk.remove(name);
  }
}

/** An image as a store finds it. */
export class ImagePort extends MemoryFileSystem {
  readonly #marks: Files;

  constructor(files: Files) {
    super();
    this.#marks = files;
    for (const [name, { bytes }] of files) {
      this.create(name);
      this.append(name, [bytes], () => undefined);
    }
  }

  override identify(name: string): FileIdentity {
    const mark = this.#marks.get(name);
    const trace = super.identify(name);
    return mark ? { ...trace, inode: String(mark.inode), changed: String(mark.changed) } : trace;
  }
}

/** Puts an image where a process can open it, or people look at it. */
export function writeImage(files: Files, folder: string): void {
  mkdirSync(folder, { recursive: true });
  for (const [name, { bytes }] of files) writeFileSync(join(folder, name), bytes);
}
