import { RumeurError } from '../src/model/base/errors.ts';
import { compactIfLossless, validateAndCompact } from '../src/model/base/json-text.ts';

/** How to interpret a value's text. `auto` means JSON if it parses losslessly, and otherwise a string. */
export type ValueMode = 'auto' | 'string' | 'json';

/**
 * Converts a value from the command line, a file or stdin to JSON text, keeping the precision of numbers.
 * @throws RumeurError `VALUE_INVALID` if the mode is `json` and the text is not JSON
 */
export function toJsonText(input: string, mode: ValueMode): string {
  if (mode === 'string') return JSON.stringify(input);
  if (mode === 'auto') return compactIfLossless(input) ?? JSON.stringify(input);
  return scanValue(input);
}

function scanValue(input: string): string {
  try {
    return validateAndCompact(input);
  } catch (cause) {
    const reason = cause instanceof Error ? cause.message : String(cause);
    throw new RumeurError('VALUE_INVALID', `the value is not JSON: ${reason}`, {
      cause,
      hint: 'omit --json-value, or write a string as \'"text"\' so that bash or zsh keeps the double quotes. In any shell, set can read JSON with --file <file>',
    });
  }
}

/** Removes the final line break, which files and pipes usually have but which is not part of the value. */
export const stripFinalNewline = (text: string): string => text.replace(/\r?\n$/, '');

/** Formats a value for `get`: strings without quotes, and other values as JSON exactly as stored. */
export function formatValue(json: string): string {
  return json.startsWith('"') ? (JSON.parse(json) as string) : json;
}
