import type { Buffer } from 'node:buffer';
import type { Shelf } from '../../protocol/frame/frame-source.js';
import type { Alarm } from './corruption-handler.js';
import { DamagedLog } from './corruption-error.js';
import { FileIsGone, type Port } from './file-system.js';
import type { LogRecord } from './record.js';

export const logName = (segment: number): string => `${segment}.log`;
export const closedName = (segment: number): string => `${segment}.closed`;
/** The number in a name of ours; `undefined` for other files. */
export function numberOf(name: string): number | undefined {
  const found = /^([1-9]\d{0,14})\.(log|closed)$/.exec(name);
  return found ? Number(found[1]) : undefined;
}

/** One segment as a place to read frames from. Whatever goes wrong there ends this life of the store. */
export class SegmentShelf implements Shelf {
  readonly #port: Port;
  readonly #name: string;
  readonly #alarm: Alarm;

  constructor(port: Port, segment: number, alarm: Alarm) {
    this.#port = port;
    this.#name = logName(segment);
    this.#alarm = alarm;
  }

  read(at: number, length: number): Buffer {
    let bytes: Buffer;
    try {
      bytes = this.#port.read(this.#name, at, length);
    } catch (error) {
      // What stood there was copied before: only who remembers a replaced write comes here.
      if (error instanceof FileIsGone) throw error;
      return this.#alarm.raise(error);
    }
    return bytes.length === length ? bytes : this.damaged(`byte ${at + bytes.length}, which is missing`);
  }

  damaged(what: string): never {
    return this.#alarm.raise(new DamagedLog(`${this.#name} is damaged: ${what}`));
  }
}

/** The frames of a record that was read give their bytes up: they lie at its end. */
export function shelve(record: LogRecord & { readonly kind: 'change' }, shelf: SegmentShelf): void {
  let at = record.at + record.length;
  for (const frame of record.frames.toReversed()) frame.shelve(shelf, (at -= frame.length));
}
