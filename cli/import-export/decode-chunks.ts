import type { TextDecoder } from 'node:util';
import { RumeurError } from '../../src/model/base/errors.ts';
import { createDecoder, MAX_BYTE_ORDER_MARK_BYTES } from '../../src/plumbing/decode-text.ts';
import { peek } from './files.ts';
import { countOccurrences } from './text.ts';

/** A part of the input, and the number of bytes read so far. */
interface TextChunk {
  readonly text: string;
  readonly position: number;
}

/**
 * Yields the text of a stream, with its byte order mark.
 * @param label the option `--encoding`
 * @throws RumeurError `ARGUMENT_INVALID` for an unknown label, `VALUE_INVALID` for invalid bytes
 */
export async function* decodeChunks(
  source: AsyncGenerator<Uint8Array>,
  label: string | undefined,
): AsyncGenerator<TextChunk> {
  const { head, chunks } = await peek(source, MAX_BYTE_ORDER_MARK_BYTES);
  const decoder = openDecoder(head, label);
  let position = 0;
  let line = 1;
  for await (const chunk of chunks) {
    const text = decode(decoder, chunk, line);
    position += chunk.length;
    line += countOccurrences(text, '\n');
    yield { text, position };
  }
  yield { text: decode(decoder, undefined, line), position };
}

function openDecoder(head: Uint8Array, label: string | undefined): TextDecoder {
  try {
    return createDecoder(head, { fatal: true, ignoreBOM: true }, label);
  } catch (cause) {
    throw new RumeurError('ARGUMENT_INVALID', `the encoding ${JSON.stringify(label)} is not supported`, {
      cause,
      hint: 'use a name such as windows-1252, utf-16le or shift_jis, or convert the file to UTF-8 with iconv',
    });
  }
}

/** @param chunk `undefined` at the end of the stream */
function decode(decoder: TextDecoder, chunk: Uint8Array | undefined, firstLine: number): string {
  try {
    return decoder.decode(chunk, { stream: chunk !== undefined });
  } catch (cause) {
    const { encoding } = decoder;
    const line = firstLine + (chunk ? countValidLines(chunk, encoding) : 0);
    throw new RumeurError('VALUE_INVALID', `line ${line} is not valid ${encoding}`, {
      cause,
      hint: 'name the encoding of the file, for example with --encoding windows-1252, and check that the file is complete',
    });
  }
}

function countValidLines(chunk: Uint8Array, encoding: string): number {
  const text = createDecoder(chunk, {}, encoding).decode(chunk);
  // The chunk may start inside a character, so a replacement at its start proves nothing.
  const invalidAt = text.search(/(?<=[^\uFFFD])\uFFFD/);
  return countOccurrences(text.slice(0, Math.max(0, invalidAt)), '\n');
}
