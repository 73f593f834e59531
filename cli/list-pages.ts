import type { Connection } from '../src/client/connection.ts';
import { readPages } from '../src/client/pagination.ts';
import { DEFAULT_PAGE_ROWS } from '../src/contract/limits.ts';
import type { ArgsOf, ListingName, OptionsOf, ValueOf } from '../src/contract/operations/operation-map.ts';

/** Requests every page of a listing operation such as `keys`, and yields the rows of each page. */
export function listPages<N extends ListingName>(
  client: Connection,
  event: N,
  args: ArgsOf<N>,
  options: OptionsOf<N> & { raw: true },
): AsyncGenerator<ValueOf<N, 'raw'>>;
export function listPages<N extends ListingName>(
  client: Connection,
  event: N,
  args: ArgsOf<N>,
  options: OptionsOf<N>,
): AsyncGenerator<ValueOf<N>>;
export function listPages<N extends ListingName>(
  client: Connection,
  event: N,
  args: ArgsOf<N>,
  options: OptionsOf<N>,
): AsyncGenerator {
  // The first listing by tag waits until the peer has indexed the whole bucket.
  const hasTag = 'tag' in options && options.tag !== undefined;
  return readPages<unknown>((after) => {
    const page = { ...options, after };
    return hasTag
      ? client.callWithin<N>(Infinity, event, ...args, page)
      : client.call<N>(event, ...args, page);
  });
}

/** Like `listPages`, but ends after `limit` rows in total. */
export async function* listFirstNames<N extends 'keys' | 'smembers'>(
  client: Connection,
  event: N,
  args: ArgsOf<N>,
  options: OptionsOf<N>,
  limit: number,
): AsyncGenerator<readonly string[]> {
  let remaining = limit;
  const pageOptions = { ...options, limit: Math.min(limit, DEFAULT_PAGE_ROWS) };
  for await (const names of listPages<N>(client, event, args, pageOptions)) {
    yield names.slice(0, remaining);
    remaining -= names.length;
    if (remaining <= 0) return;
  }
}
