import type { BucketSummary } from '../../src/contract/schemas/diagnostics.js';
import { type ConsoleRoute, href, type PageProps } from '../base/route.js';

/** What is shown is asked for again so often, milliseconds: the work does not grow with the rate of writes, as that of a watch would. */
export const REFRESH_INTERVAL_MS = 700;

/** Where the page is. */
export interface DataRouteState extends PageProps {
  readonly bucket: string;
  readonly brief: BucketSummary;
  /** The key that is open; empty where none is. */
  readonly name: string;
}

export const FIRST_PAGE = { after: undefined, before: undefined };

/** The address of a key beside the present list, or without a name of that list alone. */
export function buildKeyLink(
  { bucket, route }: DataRouteState,
  name: string,
  change: ConsoleRoute['query'] = {},
): string {
  const { prefix, after, before, conflicts } = route.query;
  // `conflicts=1` would open the first of them again.
  const list = { prefix, after, before, conflicts: conflicts && (name ? '1' : 'list'), ...change };
  return href(name ? ['data', bucket, name] : ['data', bucket], list);
}
