import { buffer } from 'node:stream/consumers';
import type { ValueLimits } from '../../src/contract/key-value-validation.js';
import { RumeurError } from '../../src/model/base/errors.js';
import { readChunks, type FileFormat } from './files.js';
import { type ExportManifest, parseManifestLine } from './manifest.js';
import { LineSplitter, type InputLine } from './line-splitter.js';
import { parseLine, parseObject, type ParsedRecord } from './record-format.js';

/** A group of parsed records, and the number of input bytes read so far. */
export interface InputChunk {
  readonly entries: Iterable<ParsedRecord | ExportManifest>;
  readonly position: number;
}

/**
 * Parses a file or stdin. NDJSON is streamed in bounded memory, and JSON is read whole.
 * @param chunks the content, if the caller has already opened the file
 */
export async function* readInput(
  file: string,
  format: FileFormat,
  limits: ValueLimits,
  chunks: AsyncIterable<Uint8Array> = readChunks(file),
): AsyncGenerator<InputChunk> {
  if (format === 'json') {
    const bytes = await buffer(chunks);
    yield { entries: parseJsonObject(file, bytes, limits), position: bytes.length };
    return;
  }
  const splitter = new LineSplitter();
  let position = 0;
  for await (const chunk of chunks) {
    position += chunk.length;
    yield { entries: parseLines(splitter.push(chunk), limits), position };
  }
  yield { entries: parseLines(splitter.end(), limits), position };
}

function* parseLines(
  lines: readonly InputLine[],
  limits: ValueLimits,
): Generator<ParsedRecord | ExportManifest> {
  for (const { number, text, problem } of lines) {
    if (text === undefined) yield { number, problem: problem ?? 'unreadable' };
    else yield parseManifestLine(number, text) ?? parseLine(number, text, limits);
  }
}

function parseJsonObject(file: string, bytes: Uint8Array, limits: ValueLimits): ParsedRecord[] {
  try {
    return parseObject(new TextDecoder('utf-8', { fatal: true }).decode(bytes), limits);
  } catch (cause) {
    const reason = cause instanceof Error ? cause.message : String(cause);
    throw new RumeurError(
      'ARGUMENT_INVALID',
      `${file} is not a JSON object that maps keys to values: ${reason}`,
      {
        cause,
        hint: 'if the file has one {"key": ..., "value": ...} per line, add --format ndjson',
      },
    );
  }
}
