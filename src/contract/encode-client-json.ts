import { isSpacedJson } from '../plumbing/json/compact-json.ts';
import type { ValueLimits } from './json-validation.ts';
import { encodeRaw } from './key-value-validation.ts';

/** `JSON.parse` explains an error best, but can need 40 bytes for each character. */
const MAX_PARSED_LENGTH = 2 ** 18;

function checkGrammar(json: string): void {
  if (json.length <= MAX_PARSED_LENGTH) {
    JSON.parse(json);
    return;
  }
  if (!isSpacedJson(Buffer.from(json))) throw new SyntaxError('it has a syntax error, or is incomplete');
}

/** Like `encodeRaw`, for a peer. It validates a long text without building its objects. */
export const encodeClientJson = (text: unknown, limits: ValueLimits): string =>
  encodeRaw(text, limits, checkGrammar);
