import { RumeurError } from '../src/model/base/errors.js';

/** Results, and nothing else. Resolves when the reader has taken enough of them for more. */
export async function print(text: string | Uint8Array): Promise<void> {
  if (!process.stdout.write(text)) await new Promise((resolve) => process.stdout.once('drain', resolve));
}

/** Everything that is not a result. */
export function printDiagnostic(text: string): void {
  process.stderr.write(`${text}\n`);
}

/** Users of other stores write patterns. */
export function warnIfPattern(prefix: string | undefined): void {
  if (prefix === undefined || !/[*?]/.test(prefix)) return;
  const plain = prefix.replace(/[*?].*$/s, '');
  printDiagnostic(
    `${JSON.stringify(prefix)} is taken as the beginning of a key, and not as a pattern: ${plain === '' ? 'leave it out' : `write ${plain}`}`,
  );
}

/** Text in which a peer has had a say: of the control characters only the line break is left as it is. */
export const escapeControlCharacters = (text: string): string =>
  text.replace(/(?!\n)\p{Cc}/gu, (found) => `\\u${found.charCodeAt(0).toString(16).padStart(4, '0')}`);

/** One line: what happened, its code and what to do; the parts of a message with several lines follow it. */
export function formatError({ message, code, hint }: RumeurError): string {
  const [first = '', ...more] = message.split('\n');
  const line = `rumeur: ${first} (${code})${hint === undefined ? '' : `; ${hint}`}`;
  return escapeControlCharacters([line, ...more].join('\n'));
}

/** Keys and names as one word on one line: what would break the line or steer the terminal is quoted as in JSON. */
export function formatName(name: string): string {
  return /[\p{Cc}\u2028\u2029]/u.test(name) || name.startsWith('"')
    ? escapeControlCharacters(JSON.stringify(name))
    : name;
}

/** `| head` closes our output when it has enough: no error, but nobody is left to print for. */
export function exitOnClosedOutput(): void {
  process.stdout.on('error', (error: NodeJS.ErrnoException) => {
    if (error.code === 'EPIPE') process.exit(0);
    printDiagnostic(
      formatError(new RumeurError('INTERNAL', `cannot print: ${error.message}`, { cause: error })),
    );
    process.exit(4);
  });
  // Without a reader of errors there is nowhere to complain.
  process.stderr.on('error', () => process.exit(4));
}

/** Resolves when everything printed has left the process. */
export async function flushOutput(): Promise<void> {
  for (const stream of [process.stdout, process.stderr]) {
    if (stream.writableLength > 0) await new Promise((resolve) => stream.write('', resolve));
  }
}

/** Names as they come, a line each, or as JSON in one array. @returns how many */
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
