import { Buffer } from 'node:buffer';
import { readFile } from 'node:fs/promises';
import { checkKey, encodeRaw } from '../../src/contract/key-value-validation.ts';
import { RumeurError } from '../../src/model/base/errors.ts';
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
} from '../command.ts';
import { printDiagnostic, printResult } from '../output.ts';
import { toJsonText, stripFinalNewline, type ValueMode } from '../value-text.ts';
import { decodeText } from '../../src/plumbing/decode-text.ts';

/** Matches text in braces or brackets. */
const LOOKS_LIKE_JSON = /^\s*[{[].*[}\]]\s*$/s;

export const command: CommandModule = {
  usage: {
    arguments: [
      ['<key>', 'the key, 1 to 8192 bytes of UTF-8'],
      ['[value]', 'the value; - reads it from stdin'],
    ],
    options: [
      ['--string', 'store the value as a string, even if it parses as JSON'],
      ['--json-value', 'store the value as JSON, with full number precision'],
      ['--file <file>', 'read the value from a file; content that is not text is stored as bytes'],
      ['--bytes', 'store the content of the file or stdin as bytes'],
      TTL_FLAG,
      ['--tags <tags>', 'comma-separated tags for use with invalidate'],
      ...COMMIT_FLAGS,
      IF_VERSION,
      ['--if-absent', 'write only if the key does not exist'],
      ['--context <text>', 'replace the values that get --siblings returned with this causal context'],
    ],
    details: `Prints OK once the write has reached the peer's configured durability. The value is stored as
      JSON if it parses without losing a digit or a duplicate member, and otherwise as a string. For example,
      42 and {"id":9007199254740993} are JSON, while Lyon, 1.10 and a bare 21-digit number are strings. The same rule applies
      to a file or stdin, after removing the final line break and any byte order mark. Text is UTF-8, or UTF-16 with that mark. With --bytes,
      nothing is removed. cmd.exe and PowerShell 5.1 drop the quotes inside JSON, so use --file there.`,
    examples: [
      'config1 set city Lyon',
      `config1 set account '{"balance": 12.5}'`,
      'config1 set price 1.10 --json-value',
      'config1 set temperature -5',
      'config1 set session:7 Ada --ttl 30m',
      'config1 set page --file index.html --string',
      'config1 set logo --file logo.png',
      'config1 set -- -key -value',
    ],
  },

  async run(context) {
    const { cliSession } = context;
    const key = getArgument(context, 0);
    const input = await readValue(context);
    const mode = getValueMode(context);
    const value = typeof input === 'string' ? toJsonText(input, mode) : input;
    const { limits } = await cliSession.target();
    checkKey(key);
    // Throws if the value is invalid or exceeds the limits.
    encodeRaw(value, limits);
    const tags = getTextOption(context, 'tags')?.split(',');
    const writeOptions = {
      ...(tags && { tags }),
      ...parseContextOption(context),
      ...parseConditionOptions(context),
      ...parseTtlOption(context),
      ...parseCommitFlags(context),
    };
    const client = await cliSession.connect();
    const reply = await client.call('set', key, value, cliSession.rawOptions(writeOptions));
    await printResult(cliSession, reply.value, 'OK\n');
    const fellBackToString = mode === 'auto' && isQuoted(value);
    if (fellBackToString && LOOKS_LIKE_JSON.test(String(input))) {
      printDiagnostic(STORED_AS_TEXT);
    }
    return undefined;
  },
};

const isQuoted = (value: string | Uint8Array): boolean => typeof value === 'string' && value.startsWith('"');

/**
 * The warning for a value that looks like JSON but was stored as a string. The usual cause is that the shell
 * stripped the quotes from `{"a":1}`.
 */
const STORED_AS_TEXT =
  'stored as a string, because the value is not valid JSON or would lose digits; ' +
  `quote JSON for the shell, as in '{"a": 1}' in bash or zsh, or use --file <file> in any shell. Use --json-value for long numbers`;

function getValueMode({ options }: CommandContext): ValueMode {
  if (options['string'] === true && options['jsonValue'] === true) {
    throw new RumeurError('ARGUMENT_INVALID', 'cannot use both --string and --json-value', {
      hint: 'use only one of them',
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
      throw new RumeurError('ARGUMENT_INVALID', 'missing value', {
        hint: 'pass the value after the key, use --file <file>, or pass "-" to read stdin. For an empty string, pass ""',
      });
    }
    return value === '-' ? decodeContent(context, await readStdin(), 'stdin') : value;
  }
  if (value !== undefined) {
    throw new RumeurError('ARGUMENT_INVALID', 'cannot use both a value and --file', {
      hint: 'use only one of them',
    });
  }
  const content = file === '-' ? await readStdin() : await readFileBytes(file);
  return decodeContent(context, content, file);
}

/** @throws RumeurError `VALUE_INVALID` if text was requested and the content is not text */
function decodeContent(context: CommandContext, bytes: Uint8Array, source: string): string | Uint8Array {
  if (context.options['bytes'] === true) return bytes;
  try {
    return stripFinalNewline(decodeText(bytes));
  } catch (cause) {
    if (getValueMode(context) === 'auto') return bytes;
    throw new RumeurError('VALUE_INVALID', `${source} is not UTF-8 text`, {
      cause,
      hint: 'to store it as bytes, omit --string and --json-value',
    });
  }
}

async function readFileBytes(file: string): Promise<Uint8Array> {
  try {
    return await readFile(file);
  } catch (cause) {
    const { message } = cause as NodeJS.ErrnoException;
    throw new RumeurError('ARGUMENT_INVALID', `cannot read the value: ${message}`, { cause });
  }
}

async function readStdin(): Promise<Uint8Array> {
  const chunks: Uint8Array[] = [];
  for await (const chunk of process.stdin) chunks.push(chunk as Uint8Array);
  return Buffer.concat(chunks);
}
