import { RumeurError } from '../src/model/base/errors.js';
import { compactIfLossless, scanJson } from './json-scanner.js';

/** How the text of a value is to be understood: JSON where nothing is lost, else a string; or always the one. */
export type ValueMode = 'auto' | 'string' | 'json';

/**
 * The JSON text that a value on the command line, in a file or on stdin stands for. Its digits are kept.
 * @throws RumeurError `VALUE_INVALID` in mode `json` for what is not JSON
 */
export function toJsonText(written: string, mode: ValueMode): string {
  if (mode === 'string') return JSON.stringify(written);
  if (mode === 'auto') return compactIfLossless(written) ?? JSON.stringify(written);
  return scanValue(written);
}

function scanValue(written: string): string {
  try {
    return scanJson(written).compact;
  } catch (cause) {
    const reason = cause instanceof Error ? cause.message : String(cause);
    throw new RumeurError('VALUE_INVALID', `the value is not JSON: ${reason}`, {
      cause,
      hint: 'strings need double quotes inside the quotes of the shell: \'"text"\'; or leave out --json-value',
    });
  }
}

/** Files and pipes end with a line break that is not part of the value. */
export const stripFinalNewline = (text: string): string => text.replace(/\r?\n$/, '');

/** A value as `get` prints it: strings bare, the rest as JSON exactly as stored. */
export function formatValue(json: string): string {
  return json.startsWith('"') ? (JSON.parse(json) as string) : json;
}
