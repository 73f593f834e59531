import { RecordReader } from '../../src/storage/log/record-codec.ts';
import { segmentFileName, parseSegmentNumber } from '../../src/storage/log/segment-frame-source.ts';
import { StoreMetadata } from '../../src/storage/metadata/store-metadata.ts';
import type { SimDisk } from './sim-disk.ts';

/** Tracks the store metadata that would survive a power loss, by reading the flushed log incrementally. */
export class DurableState {
  readonly #disk: SimDisk;
  #state = new StoreMetadata();
  #segment = 0;
  #offset = 0;

  constructor(disk: SimDisk) {
    this.#disk = disk;
  }

  /** Call this after the files on the disk have been replaced. */
  reset(): void {
    this.#state = new StoreMetadata();
    this.#segment = 0;
    this.#offset = 0;
  }

  read(): StoreMetadata {
    const segments = [...this.#disk.durableFiles.keys()]
      .filter((name) => name.endsWith('.log'))
      .map(parseSegmentNumber);
    for (const segment of segments as number[]) {
      if (segment < this.#segment) continue;
      if (segment > this.#segment) {
        this.#segment = segment;
        this.#offset = 0;
      }
      this.#readSegment();
    }
    return this.#state;
  }

  #readSegment(): void {
    const name = segmentFileName(this.#segment);
    const file = this.#disk.durableFiles.get(name);
    if (!file || this.#offset >= file.flushed) return;
    const reader = new RecordReader({ read: (_, at, length) => file.read(at, length) }, name);
    while (this.#offset < file.flushed) {
      const record = reader.read(this.#offset, 'headers');
      if (!record || this.#offset + record.length > file.flushed) return;
      this.#offset += record.length;
      if (record.kind === 'checkpoint') {
        this.#state.reset(record.metadata);
      } else {
        if (record.metadata.copies !== true) {
          for (const frame of record.frames) this.#state.cover(frame);
        }
        this.#state.replay(record.metadata);
      }
    }
  }
}
