import { expect, test } from '@jest/globals';
import { createStream } from '../../../src/client/async-stream.js';

test('a source is ended by the signal also where nobody reads on', async () => {
  let isOpen = true;
  const source: AsyncIterator<number> = {
    next: () => new Promise(() => undefined),
    return: () => {
      isOpen = false;
      return Promise.resolve({ done: true, value: undefined });
    },
  };
  const giveUp = new AbortController();
  const items = createStream(
    () => source,
    { signal: giveUp.signal },
    (item) => item,
  );
  giveUp.abort();
  expect(isOpen).toBe(false);
  await expect(items.next()).rejects.toMatchObject({ name: 'AbortError' });
});

test('toArray gives all that come, and fails as a loop would', async () => {
  const source = (): AsyncIterator<number> => [1, 2][Symbol.iterator]() as never;
  expect(await createStream(source, undefined, (item) => item * 2).toArray()).toEqual([2, 4]);
  const refuse = (): never => {
    throw new RangeError('no');
  };
  await expect(createStream(source, undefined, refuse).toArray()).rejects.toThrow(RangeError);
});
