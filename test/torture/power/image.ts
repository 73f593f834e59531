import { Buffer } from 'node:buffer';
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Random } from '../../../src/model/base/random.ts';
import { MemoryFileSystem } from '../../../src/storage/log/memory-file-system.ts';
import type { FileIdentity } from '../../../src/storage/log/file-system.ts';
import { Disk, type DiskFile } from '../../simulation/log/disk.ts';
import type { DiskEvent, MarkedFile } from './recorder.ts';

/** Block sizes that a disk writes atomically. */
const BLOCKS = [512, 4096];

/** The files on the disk after a power loss. */
export type Files = ReadonlyMap<string, MarkedFile>;

/** The disk operations of one run of a peer, and the files that it started with. */
export interface Recording {
  readonly base: Files;
  /** For each key, the number of the last write that was known to be durable when the recording started. */
  readonly durable: ReadonlyMap<string, number>;
  readonly events: readonly DiskEvent[];
  /** The number of the first write in this recording. */
  readonly first: number;
}

/** A disk image after a power loss. */
export interface Image {
  /** Number of events before the power loss. */
  readonly moment: number;
  readonly files: Files;
}

/**
 * Picks a random moment for a power loss, and returns the resulting disk image. Half of the power losses
 * happen just after an acknowledgement.
 */
export function drawImage(recording: Recording, random: Random, { ignoresFlushes = false } = {}): Image {
  const { events } = recording;
  const acks = events.flatMap(({ kind }, index) => (kind === 'acked' ? [index + 1] : []));
  const isAtAck = random.float() < 0.5;
  const ackMoment = isAtAck ? random.pick(acks) : undefined;
  const moment = ackMoment ?? random.integer(0, events.length);
  return { moment, files: filesAfter(recording, moment, random, { ignoresFlushes }) };
}

/**
 * Simulates a power loss after the first `moment` events, and returns the surviving files. The result is
 * chosen at random from the possible outcomes.
 */
export function filesAfter(
  { base, events }: Recording,
  moment: number,
  random: Random,
  { ignoresFlushes = false } = {},
): Files {
  const disk = new Disk(random, random.pick(BLOCKS));
  for (const [name, { bytes, ...mark }] of base) {
    const file = disk.create(name);
    disk.append(file, bytes);
    Object.assign(file, mark, { flushed: bytes.length });
  }
  const completeFlush = disk.flushDirectory();
  completeFlush();
  const happened = events.slice(0, moment);
  const effective = ignoresFlushes ? happened.filter(isNoFlush) : happened;
  applyEvents(disk, effective);
  disk.losePower();
  // Any segment can end with preallocated zeros, because their removal is not flushed.
  for (const [name, file] of disk.names) {
    if (!name.endsWith('.log') || random.float() < 0.5) continue;
    const { changed } = file;
    disk.append(file, Buffer.alloc(random.integer(1, 8192)));
    file.changed = changed;
  }
  const files = [...disk.names].map(
    ([name, { bytes, inode, changed }]) => [name, { bytes, inode, changed }] as const,
  );
  return new Map(files);
}

const isNoFlush = ({ kind }: DiskEvent): boolean => kind !== 'flushed' && kind !== 'flushed names';

function applyEvents(disk: Disk, events: readonly DiskEvent[]): void {
  const flushes = new Map<number, () => void>();
  const fileNamed = (name: string): DiskFile | undefined => disk.names.get(name);
  for (const event of events) {
    if (event.kind === 'create') {
      disk.create(event.name).inode = event.inode;
    } else if (event.kind === 'append') {
      const file = fileNamed(event.name) as DiskFile;
      disk.append(file, event.bytes);
      file.changed = event.changed;
    } else if (event.kind === 'flushed') {
      // The file may have been removed in the meantime.
      const file = fileNamed(event.name);
      if (file && file.flushed >= event.start) file.flushed = event.size;
    } else if (event.kind === 'flushing names') {
      flushes.set(event.flush, disk.flushDirectory());
    } else if (event.kind === 'flushed names') {
      flushes.get(event.flush)?.();
    } else if (event.kind === 'remove') {
      for (const name of event.names) disk.remove(name);
    }
  }
}

/** Presents an image to a store as a file system. */
export class ImageFileSystem extends MemoryFileSystem {
  readonly #files: Files;

  constructor(files: Files) {
    super();
    this.#files = files;
    for (const [name, { bytes }] of files) {
      this.create(name);
      this.append(name, [bytes], () => undefined);
    }
  }

  override identify(name: string): FileIdentity {
    const mark = this.#files.get(name);
    const trace = super.identify(name);
    return mark ? { ...trace, inode: String(mark.inode), changed: String(mark.changed) } : trace;
  }
}

/** Writes an image to a real folder, for a process to open or for debugging. */
export function writeImage(files: Files, folder: string): void {
  mkdirSync(folder, { recursive: true });
  for (const [name, { bytes }] of files) writeFileSync(join(folder, name), bytes);
}
