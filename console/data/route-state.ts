import type { BucketSummary } from '../../src/contract/schemas/diagnostics.ts';
import { type ConsoleRoute, href, type PageProps } from '../base/route.ts';

/**
 * The polling interval of the data page. The page polls instead of watching for changes, so that a high write
 * rate does not overload it.
 */
export const REFRESH_INTERVAL_MS = 700;

/** The bucket and key that the data page shows. */
export interface DataRouteState extends PageProps {
  readonly bucket: string;
  readonly summary: BucketSummary;
  /** The selected key, or an empty string. */
  readonly name: string;
}

/** Identifies one peer's view of one definition of a bucket. A later bucket with the same name has another id. */
export function getViewId({ client, bucket, summary }: Omit<DataRouteState, 'name'>): string {
  const [storedName = bucket] = Object.keys(summary.copyHashes ?? {});
  const [withoutShard] = storedName.split('.');
  return `${client.url}/${withoutShard}`;
}

export const FIRST_PAGE = { after: undefined, before: undefined };

/**
 * Builds a link that opens a key and keeps the current list filters. If `name` is empty, the link shows only
 * the list.
 */
export function buildKeyLink(
  { bucket, route }: DataRouteState,
  name: string,
  change: ConsoleRoute['query'] = {},
): string {
  const { prefix, tag, after, before, conflicts } = route.query;
  // When no key is selected, use `conflicts=list`. With `conflicts=1`, the page would open the first
  // conflicting key again.
  const conflictView = name ? '1' : 'list';
  const list = { prefix, tag, after, before, conflicts: conflicts && conflictView, ...change };
  return href(name ? ['data', bucket, name] : ['data', bucket], list);
}
