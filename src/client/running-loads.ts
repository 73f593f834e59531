/** The loads of `getOrSet` that have not ended. Each method that deletes keys must call `discardLoads`. */
import type { BucketOption, GetOrSetOptions } from '../contract/types/options.ts';
import type { InvalidateFilter } from '../model/base/wildcard-pattern.ts';
import { DEFAULT_BUCKET } from '../model/base/ids.ts';
import type { CallGuard } from './call-guard.ts';
import type { DatabaseSession, Lifetime } from './lifetime.ts';

export interface Load {
  readonly tags: GetOrSetOptions['tags'];
  /** Aborted when the last waiter has aborted. */
  readonly controller: AbortController;
  /** The stored text. Each waiter decodes its own copy. */
  text?: Promise<string | undefined>;
  waiters: number;
  /** The session in which the load reads and writes. */
  readonly session: DatabaseSession | undefined;
}

/**
 * The running loads of each database, by `bucket/key`. The sessions of a database share them. Each load has
 * at least one waiting caller.
 */
export const LOADS = new WeakMap<Lifetime, Map<string, Load>>();

/**
 * Keeps the matching loads from storing their results. Later callers start a new load.
 * @param options the options of the deleting call. If `key` is absent, a load must match the `tag` and the
 *   `prefix`. A `pattern` counts as a prefix up to its first `*`, which at worst causes an extra load.
 */
export function discardLoads(guard: CallGuard, options: unknown, key?: unknown): void {
  const loads = LOADS.get(guard.lifetime.root);
  if (!loads?.size) return;
  const {
    bucket = guard.bucket ?? DEFAULT_BUCKET,
    tag,
    prefix,
    pattern,
  } = Object(options) as BucketOption & InvalidateFilter;
  if (typeof key === 'string') {
    loads.delete(`${bucket}/${key}`);
    return;
  }
  const keyPattern = prefix ?? pattern ?? '';
  const idPrefix = `${bucket}/${keyPattern}`.split('*')[0] as string;
  for (const [id, { tags }] of loads) {
    const matchesTag = !tag || tags?.includes(tag);
    if (matchesTag && id.startsWith(idPrefix)) loads.delete(id);
  }
}
