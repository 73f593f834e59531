import { RumeurError } from '../../src/model/base/errors.ts';
import { type CsvOptions, CsvReader } from './csv-reader.ts';
import { decodeChunks } from './decode-chunks.ts';
import { isTabular, readChunks } from './files.ts';
import { JsonSplitter } from './json-splitter.ts';
import { type KeyField, parsePlainRecord } from './key-field.ts';
import { LineSplitter, type InputLine } from './line-splitter.ts';
import { type ExportManifest, parseManifestLine } from './manifest.ts';
import { parseLine, parseMember, type ParsedRecord } from './record-format.ts';

type Entries = Iterable<ParsedRecord | ExportManifest>;

const ARRAY_PROBLEM = 'expected one record per line, found a JSON array (add --format json)';

export interface InputOptions extends CsvOptions {
  readonly file: string;
  /** The encoding of a file without a byte order mark. The default is UTF-8. */
  readonly encoding?: string | undefined;
  /** Present if the file has plain records. */
  readonly keyField: KeyField | undefined;
}

/** A group of parsed records, and the number of input bytes read so far. */
export interface InputChunk {
  readonly entries: Entries;
  readonly position: number;
}

/** Parses one format. Each method returns the records that are complete. */
interface RecordReader {
  push(chunk: string): Entries;
  end(): Entries;
}

/**
 * Parses a file or stdin in bounded memory.
 * @param chunks the content, if the caller has already opened the file
 * @throws RumeurError `ARGUMENT_INVALID` or `VALUE_INVALID` if the rest of the input cannot be read
 */
export async function* readInput(
  options: InputOptions,
  chunks = readChunks(options.file),
): AsyncGenerator<InputChunk> {
  const reader = createReader(options);
  let position = 0;
  for await (const chunk of decodeChunks(chunks, options.encoding)) {
    position = chunk.position;
    yield { entries: reader.push(chunk.text), position };
  }
  yield { entries: reader.end(), position };
}

function createReader(options: InputOptions): RecordReader {
  const { format, keyField, limits } = options;
  if (format === 'json') return createJsonReader(options);
  if (isTabular(format) && keyField) return new CsvReader(keyField, options);
  return createSplittingReader(new LineSplitter(), (number, text) => {
    if (number === 1 && text.startsWith('[')) return { number, problem: ARRAY_PROBLEM };
    if (!keyField) return parseManifestLine(number, text) ?? parseLine(number, text, limits);
    try {
      return parsePlainRecord(number, text, keyField, limits);
    } catch (error) {
      return { number, problem: (error as SyntaxError).message };
    }
  });
}

function createSplittingReader(
  splitter: Pick<LineSplitter, 'push' | 'end'>,
  parse: (number: number, text: string) => ParsedRecord | ExportManifest,
): RecordReader {
  function* parseAll(lines: readonly InputLine[]): Entries {
    for (const { number, text, problem = 'unreadable' } of lines) {
      yield text === undefined ? { number, problem } : parse(number, text);
    }
  }
  return { push: (chunk) => parseAll(splitter.push(chunk)), end: () => parseAll(splitter.end()) };
}

/** A syntax error ends the input, because the start of the next item is then unknown. */
function createJsonReader({ keyField, limits }: InputOptions): RecordReader {
  const reader = createSplittingReader(new JsonSplitter(keyField ? '[' : '{'), (number, text) => {
    try {
      return keyField ? parsePlainRecord(number, text, keyField, limits) : parseMember(number, text, limits);
    } catch (cause) {
      throw new SyntaxError(`the item in line ${number} is invalid: ${(cause as Error).message}`, { cause });
    }
  });
  const expected = keyField ? 'a JSON array of records' : 'a JSON object that maps keys to values';
  const withFormatError = (step: () => Entries): Entries => {
    try {
      return [...step()];
    } catch (cause) {
      throw new RumeurError('ARGUMENT_INVALID', `the input is not ${expected}: ${(cause as Error).message}`, {
        cause,
        hint: 'for records, add --key <field>; for an object, omit --key; for one record per line, add --format ndjson',
      });
    }
  };
  return {
    push: (chunk) => withFormatError(() => reader.push(chunk)),
    end: () => withFormatError(() => reader.end()),
  };
}
