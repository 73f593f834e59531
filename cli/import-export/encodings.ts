/** Converts input to UTF-8, which the readers of all formats expect. */
import { isAscii } from 'node:buffer';
import { TextDecoder } from 'node:util';
import { RumeurError } from '../../src/model/base/errors.ts';

export const UTF_8 = 'utf-8';
export const NOT_UTF_8 = 'not UTF-8: name the encoding, for example with --encoding windows-1252';

/** In hexadecimal. The mark of UTF-32LE starts with that of UTF-16LE, so it comes first. */
const BYTE_ORDER_MARKS = [
  ['fffe0000', 'utf-32le'],
  ['0000feff', 'utf-32be'],
  ['fffe', 'utf-16le'],
  ['feff', 'utf-16be'],
  ['efbbbf', UTF_8],
] as const;

/**
 * Returns the standard name of the input's encoding. A byte order mark overrides `label`, as in a browser.
 * @param head the first bytes of the input
 * @throws RumeurError `ARGUMENT_INVALID` for an unsupported encoding
 */
export function detectEncoding(head: Buffer, label = UTF_8): string {
  const hex = head.toString('hex');
  const name = BYTE_ORDER_MARKS.find(([mark]) => hex.startsWith(mark))?.[1] ?? label;
  try {
    return new TextDecoder(name).encoding;
  } catch (cause) {
    throw new RumeurError('ARGUMENT_INVALID', `the encoding ${JSON.stringify(name)} is not supported`, {
      cause,
      hint: 'use a name such as windows-1252, utf-16le or shift_jis, or convert the file to UTF-8 with iconv',
    });
  }
}

/** Checks whether a stream is UTF-8. */
export class Utf8Validator {
  readonly #decoder = new TextDecoder(UTF_8, { fatal: true });
  isValid = true;

  /** @param chunk `undefined` at the end of the stream */
  add(chunk: Uint8Array | undefined): void {
    if (!this.isValid) return;
    try {
      this.#decoder.decode(chunk, { stream: chunk !== undefined });
    } catch {
      this.isValid = false;
    }
  }
}

/** Converts a stream to UTF-8. Both methods throw `VALUE_INVALID` if the stream has another encoding. */
export class Transcoder {
  readonly #decoder: TextDecoder;
  readonly #utf8 = new Utf8Validator();
  #isAscii = true;

  constructor(encoding: string) {
    this.#decoder = new TextDecoder(encoding, { fatal: true });
  }

  push(chunk: Uint8Array): Uint8Array {
    this.#isAscii &&= isAscii(chunk);
    return this.#convert(chunk);
  }

  /** Call it after the last chunk. */
  end(): Uint8Array {
    const rest = this.#convert(undefined);
    // A single-byte encoding accepts any bytes, and would turn the é of a UTF-8 file into Ã©.
    if (this.#utf8.isValid && !this.#isAscii) {
      throw new RumeurError('VALUE_INVALID', `the input is UTF-8, not ${this.#decoder.encoding}`, {
        hint: 'omit --encoding',
      });
    }
    return rest;
  }

  #convert(chunk: Uint8Array | undefined): Uint8Array {
    this.#utf8.add(chunk);
    try {
      return Buffer.from(this.#decoder.decode(chunk, { stream: chunk !== undefined }));
    } catch (cause) {
      throw new RumeurError('VALUE_INVALID', `the input is not valid ${this.#decoder.encoding}`, {
        cause,
        hint: 'check --encoding, and that the file is complete',
      });
    }
  }
}
