import { fstatSync, writeFileSync } from 'node:fs';
import { RumeurError } from '../src/model/base/errors.ts';
import { EXIT } from './exit-codes.ts';
import { quoteArgument } from '../src/model/base/quote-argument.ts';

let isStdoutFile: boolean | undefined;
let formatHints = (text: string): string => text;

/** Sets how `printResult` and `printDiagnostic` rewrite the commands in a hint, such as `rumeur <config> status`. */
export function setHintFormat(format: (text: string) => string): void {
  formatHints = format;
}

/** The control characters that do more than lay out text. */
const TERMINAL_CONTROL = /(?![\t\n]|\r\n)\p{Cc}/gu;
/** The same, except for the start of a style from `colors`: bold, dim, a colour other than black, or its end. */
// eslint-disable-next-line no-control-regex -- A style starts with ESC.
const TERMINAL_CONTROL_EXCEPT_STYLE = /(?![\t\n]|\r\n|\u001b\[(?:1|2|22|3[1-69])m)\p{Cc}/gu;

/** A pipe or a file gets the text unchanged. */
const escapeForTerminal = (text: string, controls: RegExp): string =>
  process.stdout.isTTY ? text.replace(controls, toUnicodeEscape) : text;

/**
 * Writes to stdout, or exits if that fails. On a terminal, text can only select a style.
 * @returns whether stdout can accept more
 */
export function writeOutput(output: string | Uint8Array): boolean {
  const text = typeof output === 'string' ? escapeForTerminal(output, TERMINAL_CONTROL_EXCEPT_STYLE) : output;
  // In a worker thread, stdout has no descriptor.
  const { fd } = process.stdout as { fd?: number };
  if (fd === undefined) return process.stdout.write(text);
  // After a plain `fstat` of a pipe, `realpathSync` stops resolving symbolic links until the next `stat`. A lazy
  // import from a linked package, as under pnpm, can then have no exports. `bigint` uses another buffer.
  isStdoutFile ??= fstatSync(fd, { bigint: true }).isFile();
  if (!isStdoutFile) return process.stdout.write(text);
  try {
    // A full disk causes a short write, which `process.stdout` ignores.
    writeFileSync(fd, text);
    return true;
  } catch (error) {
    return exitAfterFailedOutput(error as NodeJS.ErrnoException);
  }
}

/** Writes a result to stdout. Resolves when stdout can accept more. */
export async function print(text: string | Uint8Array): Promise<void> {
  const hasRoom = writeOutput(text);
  if (!hasRoom) await new Promise((resolve) => process.stdout.once('drain', resolve));
}

/** Prints stored text. On a terminal, it cannot even select a style. */
export const printValue = (text: string): Promise<void> => print(escapeForTerminal(text, TERMINAL_CONTROL));

/**
 * Prints `value` as one line of JSON if the command has `--json`, and otherwise prints `text`. Pass a table
 * or a report as a function, so that it is formatted only if it is printed.
 */
export function printResult(
  { json }: { readonly json: boolean },
  value: unknown,
  text: string | (() => string),
): Promise<void> {
  if (json) return print(`${JSON.stringify(value)}\n`);
  return print(formatHints(typeof text === 'string' ? text : text()));
}

/** Writes a line to stderr, with its control characters escaped. Use it for everything that is not a result. */
export function printDiagnostic(text: string): void {
  process.stderr.write(`${escapeControlCharacters(formatHints(text))}\n`);
}

/** Warns if a prefix looks like a glob pattern, which users of other stores may expect to work. */
export function warnIfPattern(prefix: string | undefined): void {
  if (prefix === undefined) return;
  const wildcardAt = prefix.search(/[*?]/);
  if (wildcardAt < 0) return;
  const advice = wildcardAt === 0 ? 'omit it' : `use ${quoteArgument(prefix.slice(0, wildcardAt))}`;
  printDiagnostic(`${JSON.stringify(prefix)} is treated as a key prefix, not as a pattern: ${advice}`);
}

/**
 * Escapes all control characters except line feeds. Use it for any text that may contain data from a peer.
 */
export const escapeControlCharacters = (text: string): string =>
  text.replace(/(?!\n)\p{Cc}/gu, toUnicodeEscape);

function toUnicodeEscape(character: string): string {
  const hex = character.charCodeAt(0).toString(16);
  return `\\u${hex.padStart(4, '0')}`;
}

/**
 * Formats an error's message, code and hint on one line. If the message has several lines, only its first
 * line goes there, and the others follow below.
 */
export function formatError({ message, code, hint }: RumeurError): string {
  const [first = '', ...more] = message.split('\n');
  let line = `rumeur: ${first} (${code})`;
  if (hint !== undefined) line += `; ${hint}`;
  return escapeControlCharacters([line, ...more].join('\n'));
}

/**
 * Returns a key or name that is safe to print. A name with line breaks or other control characters is quoted
 * as a JSON string.
 */
export function formatName(name: string): string {
  const hasControlOrLineBreak = /[\p{Cc}\u2028\u2029]/u.test(name);
  const needsQuotes = hasControlOrLineBreak || name.startsWith('"');
  return needsQuotes ? escapeControlCharacters(JSON.stringify(name)) : name;
}

function exitAfterFailedOutput(error: NodeJS.ErrnoException): never {
  // The reader has closed the pipe on purpose, as `| head` does.
  if (error.code === 'EPIPE') process.exit(0);
  const failure = new RumeurError('INTERNAL', `cannot print: ${error.message}`, { cause: error });
  printDiagnostic(formatError(failure));
  process.exit(EXIT.refused);
}

/** Ends the process when stdout or stderr fails. */
export function exitOnOutputError(): void {
  process.stdout.on('error', exitAfterFailedOutput);
  // If stderr fails, the error cannot be reported.
  process.stderr.on('error', () => process.exit(EXIT.refused));
}

/** Resolves when stdout and stderr are flushed. */
export async function flushOutput(): Promise<void> {
  for (const stream of [process.stdout, process.stderr]) {
    if (stream.writableLength > 0) await new Promise((resolve) => stream.write('', resolve));
  }
}

/** Streams names one per line, or as one JSON array. @returns the number of names */
export async function printNames(pages: AsyncIterable<readonly string[]>, json: boolean): Promise<number> {
  let count = 0;
  let separator = '';
  if (json) await print('[');
  for await (const names of pages) {
    if (names.length === 0) continue;
    if (json) await print(separator + names.map((name) => JSON.stringify(name)).join(','));
    else await print(names.map((name) => `${formatName(name)}\n`).join(''));
    separator = ',';
    count += names.length;
  }
  if (json) await print(']\n');
  return count;
}
