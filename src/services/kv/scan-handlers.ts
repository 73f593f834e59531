import { originIn } from '../../model/vector/dot.js';
import type { IndexRange } from '../../model/key-range.js';
import type { Given } from '../../contract/arguments.js';
import { clearRange } from './writes/clear.js';
import type { Services } from '../services.js';
import type { Page, Row } from '../../contract/types/rows.js';
import { checkKeyPart } from '../../contract/values.js';
import { bucketOf } from './handlers.js';
import { listedValue } from '../../contract/json-text.js';
import type { Caller, Handler, Reply } from '../../contract/operation.js';
import { DEFAULT_PAGE_ROWS, MAX_PAGE_BYTES, type Options } from '../../contract/options.js';
import { soon } from '../../contract/maybe-promise.js';

export const keys: Handler = (caller, _args, options) => page(caller, options, true, ({ key }) => key);

export const entries: Handler = (caller, _args, options) =>
  page(caller, options, false, listing(caller.service, options));

/** Shows the rows of one list: they are many, and their writers few. */
export function listing(service: Services, options: Pick<Options, 'raw'>): (row: Row) => object {
  const writers = new Map<string, string | undefined>();
  return ({ key, value, ...about }) => {
    const origin = originIn(about.version);
    if (!writers.has(origin)) writers.set(origin, service.diagnostics.writerOf(origin));
    return {
      key,
      ...(about.omitted === undefined && listedValue(value, options)),
      ...about,
      by: writers.get(origin),
    };
  };
}

export const clear: Handler = async ({ service }, _args, options) => ({
  value: { count: await clearRange(service.kv, bucketOf(options), rangeIn(options), options) },
});

/** Which keys the options name. @throws `ARGUMENT_INVALID`, `KEY_INVALID`, `KEY_TOO_LONG` */
export function rangeIn({ prefix, from, to, after, reverse }: Given<IndexRange>): IndexRange {
  if (prefix !== undefined) checkKeyPart(prefix, 'the prefix');
  if (from !== undefined) checkKeyPart(from, 'the first key');
  if (to !== undefined) checkKeyPart(to, 'the key below which to end');
  if (after !== undefined) checkKeyPart(after, 'the key after which to go on');
  return {
    ...(prefix === undefined ? {} : { prefix }),
    ...(from === undefined ? {} : { from }),
    ...(to === undefined ? {} : { to }),
    ...(after === undefined || after === '' ? {} : { after }),
    ...(reverse === undefined ? {} : { reverse }),
  };
}

function page(
  { service }: Caller,
  options: Options,
  keysOnly: boolean,
  show: (row: Row) => unknown,
): Reply | Promise<Reply> {
  const { limit = DEFAULT_PAGE_ROWS, conflicts, maxValueBytes } = options;
  const range = { ...rangeIn(options), limit, maxBytes: MAX_PAGE_BYTES, keysOnly, conflicts, maxValueBytes };
  return soon(service.kv.scan(bucketOf(options), range), (found) => replyOf(found, show));
}

/** A page as it is answered: with `more`, and where to go on, unless it is the last one. */
export function replyOf<T>({ rows, after }: Page<T>, show: (row: T) => unknown): Reply {
  const value = rows.map(show);
  return after === undefined ? { value } : { value, more: true, after };
}
