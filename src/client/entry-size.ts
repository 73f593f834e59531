/** The option `maxBytes` of the client-side cache and of live views. */
import type { KeyValue } from '../contract/types/options.ts';
import { invalidArgument } from '../model/base/errors.ts';

const DEFAULT_MAX_BYTES = 32 * 2 ** 20;
/** The memory of the objects, the version and the timestamp of an entry. */
const ENTRY_OVERHEAD_BYTES = 512;

/** V8 needs two bytes for each character of a string that is not Latin-1. */
export function measureEntry(key: string, row: Pick<KeyValue<string>, 'value' | 'tags'> | null): number {
  const valueLength = row?.value.length ?? 0;
  const tagsLength = row?.tags?.join('').length ?? 0;
  return ENTRY_OVERHEAD_BYTES + 2 * (key.length + valueLength + tagsLength);
}

/** @throws `ARGUMENT_INVALID` */
export function parseMaxBytes(maxBytes = DEFAULT_MAX_BYTES): number {
  if (Number.isSafeInteger(maxBytes) && maxBytes > 0) return maxBytes;
  throw invalidArgument(
    'option "maxBytes" must be a positive integer',
    `the default is ${DEFAULT_MAX_BYTES}`,
  );
}
