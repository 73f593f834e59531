import { setImmediate as nextTurn } from 'node:timers/promises';
import { rangeIn, checkCount } from '../contract/arguments.js';
import type { Gate } from './call-guard.js';
import { readWithConsistency } from '../services/consensus/linearizable-read.js';
import type { OptionName } from '../contract/options.js';
import { bucketOf, READ_OPTIONS } from './peer-input.js';
import type { ScanOptions, ReadOptions } from '../contract/types/options.js';
import type { Page, Reads, Row } from '../contract/types/rows.js';
import type { Soon } from '../contract/maybe-promise.js';
import { checkKey } from '../contract/values.js';

/** What is read at once for an iteration: rows, and bytes of their keys and values. */
const PAGE = 1000;
const PAGE_BYTES = 2 ** 20;

/** Options that say which keys of a bucket are meant. */
export const KEY_RANGE_OPTIONS: readonly OptionName[] = ['bucket', 'prefix', 'from', 'to'];

/** The rows of a range, read page by page. */
export async function* rowsIn(
  service: Reads,
  gate: Gate,
  given: ScanOptions | null,
  keysOnly: boolean,
): AsyncGenerator<Row> {
  const { limit = Infinity, ...rest } = given ?? {};
  const options = given && rest;
  let left = limit;
  const rows = paged(gate, rest.after, (after) => {
    const bucket = bucketOf(options as ScanOptions, [
      ...KEY_RANGE_OPTIONS,
      'after',
      'reverse',
      'consistency',
    ]);
    if (limit !== Infinity) checkCount(limit);
    const range = rangeIn({ ...options, ...above(after) });
    const page = { ...range, limit: Math.min(PAGE, left), maxBytes: PAGE_BYTES, keysOnly };
    return readWithConsistency(service, rest, () => service.scan(bucket, page));
  });
  for await (const row of rows) {
    yield row;
    if (--left <= 0) return;
  }
}

/** The members of a set, read page by page. */
export const membersIn = (
  service: Reads,
  gate: Gate,
  key: string,
  options: ReadOptions,
): AsyncGenerator<string> =>
  paged(gate, undefined, (after) => {
    checkKey(key);
    const bucket = bucketOf(options, READ_OPTIONS);
    return readWithConsistency(service, options, () =>
      service.members(bucket, key, { limit: PAGE, ...above(after) }),
    );
  });

async function* paged<T>(
  gate: Gate,
  start: string | undefined,
  read: (after: string | undefined) => Soon<Page<T>>,
): AsyncGenerator<T> {
  let after = start;
  do {
    const page = await gate.attempt(null, () => read(after));
    yield* page.rows;
    ({ after } = page);
    // A page may be work and yet have no rows: others get their turn in any case.
    if (after !== undefined) await nextTurn();
  } while (after !== undefined);
}

const above = (after: string | undefined): { after?: string } => (after === undefined ? {} : { after });
