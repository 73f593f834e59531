import type { Reply } from '../contract/operation.js';

/** Requests pages until the last one, and yields the rows of each. A page may be empty. */
export async function* readPages<T>(
  request: (after: string | undefined) => Promise<Reply>,
  start?: string,
): AsyncGenerator<readonly T[]> {
  let after = start;
  do {
    const reply = await request(after);
    yield reply.value as T[];
    ({ after } = reply);
  } while (after !== undefined);
}
