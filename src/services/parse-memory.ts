/**
 * Keeps the JSON of a client from filling the heap. `JSON.parse` needs up to 40 bytes for each character, and V8
 * aborts the process if they do not fit. A transport therefore measures a message before it parses it.
 */
import { findClosingQuote } from '../model/base/json-text.ts';
import { RumeurError } from '../model/base/errors.ts';
import { MIB, processHeap } from '../runtime/js-heap.ts';

/** What V8 allocates for an array or an object, for each further item, and for a property with a new name. */
const CONTAINER_BYTES = 64;
const ITEM_BYTES = 24;
const PROPERTY_BYTES = 128;
/** The parser's own stack grows by this much for each level of nesting. */
const LEVEL_BYTES = 128;
/** The estimate can be half of the truth, as for objects whose property names are integers. */
const SAFETY_FACTOR = 2;
/** A peer always has this much room. Even with a full heap, it must read the calls that delete data. */
const UNCHECKED_BYTES = 2 * MIB;

/** Estimates the memory of the parsed text, without the contents of its strings. It need not be valid JSON. */
export function estimateParsedBytes(text: string): number {
  let bytes = 0;
  let depth = 0;
  let deepest = 0;
  for (let i = 0; i < text.length; i++) {
    const char = text[i];
    if (char === '"') {
      i = findClosingQuote(text, i);
    } else if (char === ',') {
      bytes += ITEM_BYTES;
    } else if (char === ':') {
      bytes += PROPERTY_BYTES;
    } else if (char === '[' || char === '{') {
      bytes += CONTAINER_BYTES;
      depth++;
      deepest = Math.max(deepest, depth);
    } else if (char === ']' || char === '}') {
      depth--;
    }
  }
  return bytes + LEVEL_BYTES * deepest;
}

/** Returns `TOO_LARGE` if the heap could never hold that much, and `OVERLOADED` if it has no room now. */
export function findMemoryError(parsedBytes: number, heap = processHeap): RumeurError | undefined {
  if (parsedBytes < UNCHECKED_BYTES) return undefined;
  const neededBytes = SAFETY_FACTOR * parsedBytes;
  if (neededBytes <= heap.maxBytes - heap.readUsedBytes()) return undefined;
  const need = `the message has so many arrays, objects and items that it needs ${Math.ceil(neededBytes / MIB)} MiB of heap`;
  const remedy = 'send fewer or simpler values in one call, or raise --max-old-space-size of the peer';
  if (neededBytes > heap.maxBytes) {
    const message = `${need}; the peer has ${Math.floor(heap.maxBytes / MIB)} MiB`;
    return new RumeurError('TOO_LARGE', message, { hint: remedy });
  }
  // The used bytes include garbage, which an idle peer would keep.
  void heap.collect();
  return new RumeurError('OVERLOADED', `${need}, which are not free now`, { hint: `retry, ${remedy}` });
}

/** Like `JSON.parse`. @throws SyntaxError, and the errors of `findMemoryError` */
export function parseWithinHeap(text: string): unknown {
  const error = findMemoryError(estimateParsedBytes(text));
  if (error) throw error;
  return JSON.parse(text);
}
