import { Buffer, isUtf8 } from 'node:buffer';
import { readFile } from 'node:fs/promises';
import { checkKey, encodeRaw } from '../../src/contract/values.js';
import { RumeurError } from '../../src/model/base/errors.js';
import {
  type CommandContext,
  type CommandModule,
  COMMIT_FLAGS,
  getArgument,
  getTextOption,
  IF_VERSION,
  parseCommitFlags,
  parseConditionOptions,
  parseContextOption,
  parseTtlOption,
  TTL_FLAG,
} from '../command.js';
import { printDiagnostic, print } from '../output.js';
import { toJsonText, stripFinalNewline, type ValueMode } from '../value-text.js';

export const command: CommandModule = {
  usage: {
    arguments: [
      ['<key>', 'the key, 1 to 1024 bytes of UTF-8'],
      ['[value]', 'the value; - reads it from stdin'],
    ],
    options: [
      ['--string', 'the value is a string, whatever it looks like'],
      ['--json-value', 'the value is JSON; every digit is kept'],
      ['--file <file>', 'read the value from a file; what is no UTF-8 text is kept as bytes'],
      ['--bytes', 'keep the bytes of the file or of stdin as they are, whatever they look like'],
      TTL_FLAG,
      ['--tags <tags>', 'tags by which the value can be invalidated, separated by commas'],
      ...COMMIT_FLAGS,
      IF_VERSION,
      ['--if-absent', 'only if there is no value'],
      ['--context <text>', 'replace the values that get --siblings has shown with this context'],
    ],
    details: `Prints OK when the write is as durable as the peer is configured. The value is JSON if it
parses as JSON without losing a digit or a duplicate member, else a string: 42, true and
{"a":1} are JSON; Lyon, 1.10 and numbers of 21 digits are strings. A file or stdin follows the
same rule, without its last line break and without a UTF-8 byte order mark; --bytes keeps both.`,
    examples: [
      'config1 set Ville Lyon',
      `config1 set compte '{"solde": 12.5}'`,
      'config1 set prix 1.10 --json-value',
      'config1 set temperature -5',
      'config1 set session:7 Ada --ttl 30m',
      'config1 set page --file index.html --string',
      'config1 set logo --file logo.png',
      'config1 set -- -key -value',
    ],
  },

  async run(context) {
    const { session } = context;
    const key = getArgument(context, 0);
    const written = await readValue(context);
    const mode = getValueMode(context);
    const value = typeof written === 'string' ? toJsonText(written, mode) : written;
    const { limits } = await session.target();
    checkKey(key, limits);
    encodeRaw(value, limits);
    const tags = getTextOption(context, 'tags')?.split(',');
    const terms = {
      ...(tags && { tags }),
      ...parseContextOption(context),
      ...parseConditionOptions(context),
      ...parseTtlOption(context),
      ...parseCommitFlags(context),
    };
    const client = await session.connect();
    const answer = await client.call('set', key, value, session.rawOptions(terms));
    await print(session.json ? `${JSON.stringify(answer.value)}\n` : 'OK\n');
    if (mode === 'auto' && isQuoted(value) && /^\s*[{[].*[}\]]\s*$/s.test(String(written)))
      printDiagnostic(STORED_AS_TEXT);
    return undefined;
  },
};

const isQuoted = (value: string | Uint8Array): boolean => typeof value === 'string' && value.startsWith('"');

/** Most shells take the quotes of `{"a":1}` away. */
const STORED_AS_TEXT =
  `it was stored as a text, as it is not JSON whose every digit JavaScript keeps; JSON needs quotes of the
shell around its own, '{"a": 1}', and --json-value for long numbers`.replace('\n', ' ');

function getValueMode({ options }: CommandContext): ValueMode {
  if (options['string'] === true && options['jsonValue'] === true) {
    throw new RumeurError('ARGUMENT_INVALID', '--string and --json-value exclude each other', {
      hint: 'leave out one of the two',
    });
  }
  if (options['string'] === true) return 'string';
  return options['jsonValue'] === true ? 'json' : 'auto';
}

async function readValue(context: CommandContext): Promise<string | Uint8Array> {
  const file = getTextOption(context, 'file');
  const value = context.arguments[1];
  if (file === undefined) {
    if (value === undefined) {
      throw new RumeurError('ARGUMENT_INVALID', 'no value', {
        hint: 'write it after the key, or use --file <file>, or - for stdin; an empty string is ""',
      });
    }
    return value === '-' ? decodeContent(context, await readStdin(), 'stdin') : value;
  }
  if (value !== undefined) {
    throw new RumeurError('ARGUMENT_INVALID', 'both a value and --file', {
      hint: 'leave out one of the two',
    });
  }
  return decodeContent(context, file === '-' ? await readStdin() : await readFileBytes(file), file);
}

/** @throws RumeurError `VALUE_INVALID` for bytes where a text was promised */
function decodeContent(context: CommandContext, bytes: Uint8Array, source: string): string | Uint8Array {
  if (context.options['bytes'] === true) return bytes;
  return isUtf8(bytes) || getValueMode(context) !== 'auto'
    ? stripFinalNewline(decodeUtf8(bytes, source))
    : bytes;
}

async function readFileBytes(file: string): Promise<Uint8Array> {
  try {
    return await readFile(file);
  } catch (cause) {
    const { message } = cause as NodeJS.ErrnoException;
    throw new RumeurError('ARGUMENT_INVALID', `cannot read the value: ${message}`, { cause });
  }
}

function decodeUtf8(bytes: Uint8Array, source: string): string {
  try {
    return new TextDecoder('utf-8', { fatal: true }).decode(bytes);
  } catch (cause) {
    throw new RumeurError('VALUE_INVALID', `${source} is not UTF-8 text`, {
      cause,
      hint: 'leave out --string and --json-value to keep its bytes',
    });
  }
}

async function readStdin(): Promise<Uint8Array> {
  const chunks: Uint8Array[] = [];
  for await (const chunk of process.stdin) chunks.push(chunk as Uint8Array);
  return Buffer.concat(chunks);
}
