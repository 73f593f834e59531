import { RecordReader } from '../../src/storage/log/record.js';
import { logName, numberOf } from '../../src/storage/log/segments.js';
import { SmallState } from '../../src/storage/state/store-metadata.js';
import type { Disk } from './disk.js';

/** What of a peer's state a loss of power would leave: read from the log as it grows. */
export class KeptState {
  readonly #disk: Disk;
  #state = new SmallState();
  #segment = 0;
  #at = 0;

  constructor(disk: Disk) {
    this.#disk = disk;
  }

  /** Other files are there than before. */
  forget(): void {
    this.#state = new SmallState();
    this.#segment = this.#at = 0;
  }

  read(): SmallState {
    const segments = [...this.#disk.kept.keys()].filter((name) => name.endsWith('.log')).map(numberOf);
    for (const segment of segments as number[]) {
      if (segment < this.#segment) continue;
      if (segment > this.#segment) [this.#segment, this.#at] = [segment, 0];
      this.#readSegment();
    }
    return this.#state;
  }

  #readSegment(): void {
    const name = logName(this.#segment);
    const file = this.#disk.kept.get(name);
    if (!file || this.#at >= file.flushed) return;
    const reader = new RecordReader({ read: (_, at, length) => file.read(at, length) }, name);
    while (this.#at < file.flushed) {
      const record = reader.read(this.#at, false);
      if (!record || this.#at + record.length > file.flushed) return;
      this.#at += record.length;
      if (record.kind === 'head') this.#state.reset(record.note);
      else {
        if (record.note.copies !== true) for (const frame of record.frames) this.#state.cover(frame);
        this.#state.replay(record.note);
      }
    }
  }
}
