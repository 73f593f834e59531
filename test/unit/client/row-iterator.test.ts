import { expect, test } from '@jest/globals';
import { createAsyncStream } from '../../../src/client/async-stream.ts';
import { RowIterator } from '../../../src/client/row-iterator.ts';

function openStream(pages: number[][], toItem: (row: number) => unknown = (row) => row) {
  const requested: number[][] = [];
  async function* readPages() {
    for (const page of pages) {
      requested.push(page);
      yield await Promise.resolve(page);
    }
  }
  return { requested, stream: createAsyncStream(() => new RowIterator(readPages()), undefined, toItem) };
}

test('overlapping reads get the rows in order, across empty pages', async () => {
  const { stream } = openStream([[1, 2], [], [3]]);
  const results = await Promise.all([stream.next(), stream.next(), stream.next(), stream.next()]);
  expect(results.map(({ value }) => value)).toEqual([1, 2, 3, undefined]);
});

test('toArray continues within a page, and awaits each item', async () => {
  const { stream } = openStream([[1, 2, 3], [4]], (row) => Promise.resolve(10 * row));
  await stream.next();
  expect(await stream.toArray()).toEqual([20, 30, 40]);
});

test('an invalid row ends the stream before its next page', async () => {
  const { stream, requested } = openStream([[1, 2, 3], [4]], (row) => {
    if (row === 2) throw new Error('invalid');
  });
  await expect(stream.toArray()).rejects.toThrow('invalid');
  expect(await stream.next()).toMatchObject({ done: true });
  expect(requested).toHaveLength(1);
});
