import { copyParsed, MAX_COPIED_LENGTH } from '../contract/copy-parsed.ts';
import { decodeValue } from '../contract/key-value-validation.ts';
import { isBinaryText } from '../model/base/stored-value.ts';

let lastText: string | undefined;
/** The result for `lastText`, once a second stream has needed it. */
let lastValue: unknown;

/**
 * Like `decodeValue`. The streams that share an item read it one after the other, and each gets a copy of one
 * result.
 */
export function decodeStreamValue(text: string): unknown {
  if (text.length > MAX_COPIED_LENGTH || isBinaryText(text)) return decodeValue(text);
  if (text !== lastText) {
    lastText = text;
    lastValue = undefined;
    return decodeValue(text);
  }
  lastValue ??= decodeValue(text);
  return copyParsed(lastValue);
}
