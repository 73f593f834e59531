import type { Connection } from '../src/client/connection.js';
import { readPages } from '../src/client/pagination.js';
import type { ArgsOf, ListingName, OptionsOf, ValueOf } from '../src/contract/operations/operation-map.js';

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
  return readPages<unknown>((after) => client.call<N>(event, ...args, { ...options, after }));
}
