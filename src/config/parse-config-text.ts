/* eslint-disable rumeur/no-error-text -- `JSON.parse` states the place of an error only in its message. */
import { RumeurError } from '../model/base/errors.ts';
import { findDuplicate } from '../model/base/json-text.ts';
import { formatValue } from './config-errors.ts';

/** Most syntax errors of V8 have this form. */
const WITH_POSITION = /^(?<problem>.*?)(?: in JSON)? at position (?<position>\d+)/s;
/** The error for an unexpected character has no position. It quotes the text around that character instead. */
const WITH_QUOTE = 'is not valid JSON';

/**
 * Parses the text of a config file. The error never quotes the text, which may contain a password.
 * @throws RumeurError `CONFIG_INVALID`, with the line and the column
 */
export function parseConfigText(text: string, source: string): unknown {
  const config = parseJson(text, source);
  // `JSON.parse` would keep only the last one.
  const duplicate = findDuplicate(text);
  if (!duplicate) return config;
  const problem = `${formatPlace(text, duplicate.position)}: ${formatValue(duplicate.name)} occurs twice`;
  throw new RumeurError('CONFIG_INVALID', `${source}: ${problem}`, { hint: 'merge the two into one field' });
}

function parseJson(text: string, source: string): unknown {
  try {
    return JSON.parse(text);
  } catch (thrown) {
    throw new RumeurError('CONFIG_INVALID', `${source}: ${describeProblem(text, thrown as SyntaxError)}`, {
      hint: 'a config must be plain JSON: use double quotes, and remove comments and trailing commas',
    });
  }
}

function describeProblem(text: string, { message }: SyntaxError): string {
  if (message.endsWith(WITH_QUOTE)) {
    const position = findUnexpectedCharacter(text);
    return `${formatPlace(text, position)}: Unexpected character ${JSON.stringify(text[position])}`;
  }
  if (message === 'Unexpected end of JSON input') return `${formatPlace(text, text.length)}: ${message}`;
  const { problem, position } = WITH_POSITION.exec(message)?.groups ?? {};
  // Bun reports no position.
  if (problem === undefined) return 'not valid JSON';
  return `${formatPlace(text, Number(position))}: ${problem}`;
}

/** Bisects the text: a prefix causes the same kind of error only if it includes the character. */
function findUnexpectedCharacter(text: string): number {
  let first = 0;
  let last = text.length - 1;
  while (first < last) {
    const middle = Math.floor((first + last) / 2);
    if (hasUnexpectedCharacter(text.slice(0, middle + 1))) last = middle;
    else first = middle + 1;
  }
  return first;
}

function hasUnexpectedCharacter(text: string): boolean {
  try {
    JSON.parse(text);
    return false;
  } catch (thrown) {
    return (thrown as SyntaxError).message.endsWith(WITH_QUOTE);
  }
}

function formatPlace(text: string, position: number): string {
  const before = text.slice(0, position);
  const line = before.split('\n').length;
  const column = position - before.lastIndexOf('\n');
  return `line ${line}, column ${column}`;
}
