import { expect, test } from '@jest/globals';
import { createAsyncStream } from '../../../src/client/async-stream.ts';

test('ends the source on abort even if the stream is never read', async () => {
  let isOpen = true;
  const source: AsyncIterator<number> = {
    next: () => new Promise(() => undefined),
    return: () => {
      isOpen = false;
      return Promise.resolve({ done: true, value: undefined });
    },
  };
  const controller = new AbortController();
  const items = createAsyncStream(
    () => source,
    { signal: controller.signal },
    (item) => item,
  );
  controller.abort();
  expect(isOpen).toBe(false);
  await expect(items.next()).rejects.toMatchObject({ name: 'AbortError' });
});
