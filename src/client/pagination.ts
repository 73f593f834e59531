/** Reads the listing operations (`keys`, `entries`, `smembers`) page by page. */
import { describeType } from '../plumbing/describe-type.ts';
import { DEFAULT_PAGE_ROWS } from '../contract/limits.ts';
import type { Reply } from '../contract/operation.ts';
import { invalidArgument } from '../model/base/errors.ts';

/** Requests pages until the last one, and yields the rows of each. A page may be empty. */
export async function* readPages<T>(
  request: (after: string | undefined) => Promise<Reply<readonly T[]>>,
): AsyncGenerator<readonly T[]> {
  let after: string | undefined;
  do {
    const reply = await request(after);
    yield reply.value;
    after = reply.after;
    // Yield to the event loop between pages. An embedded peer replies synchronously, so without this pause a
    // long listing would block the event loop.
    if (after !== undefined && typeof setImmediate === 'function') await new Promise(setImmediate);
  } while (after !== undefined);
}

/**
 * Yields pages with up to `limit` rows in all.
 * @param request requests one page. It must add the given paging options to the options that the user passed.
 * @throws `ARGUMENT_INVALID` for a limit that is not a positive integer
 */
export async function* readPagesUpTo<T>(
  request: (page: { readonly limit: number; readonly after?: string }) => Promise<Reply<readonly T[]>>,
  limit: unknown = Infinity,
): AsyncGenerator<readonly T[]> {
  const isWhole = Number.isInteger(limit) || limit === Infinity;
  if (typeof limit !== 'number' || limit < 1 || !isWhole) {
    const found = typeof limit === 'number' ? limit : describeType(limit);
    throw invalidArgument(`limit must be a positive integer, not ${found}`);
  }
  let remaining = limit;
  const pages = readPages<T>((after) => {
    const page = { limit: Math.min(DEFAULT_PAGE_ROWS, remaining) };
    return request(after === undefined ? page : { ...page, after });
  });
  for await (const rows of pages) {
    yield rows.slice(0, remaining);
    remaining -= rows.length;
    if (remaining <= 0) return;
  }
}
