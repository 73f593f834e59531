import { beforeEach, describe, expect, test } from '@jest/globals';
import { RumeurError } from '../../../src/model/base/errors.ts';
import { StreamBuffer } from '../../../src/plumbing/async/stream-buffer.ts';

describe('StreamBuffer', () => {
  let push: (item: number, bytes?: number) => void;
  let stops: number;
  let stream: StreamBuffer<number>;
  beforeEach(() => {
    stops = 0;
    stream = new StreamBuffer<number>((pushToBuffer) => {
      push = (item, bytes = 1) => pushToBuffer(item, bytes);
      return () => {
        stops++;
      };
    });
  });
  const error = new RumeurError('INTERNAL', 'broken');

  test('delivers an error once, after the buffered items, and then ends', async () => {
    push(1);
    stream.fail(error);
    stream.fail(new RumeurError('INTERNAL', 'a second one'));
    push(2);
    expect(await stream.next()).toEqual({ value: 1, done: false });
    await expect(stream.next()).rejects.toBe(error);
    expect(await stream.next()).toEqual({ value: undefined, done: true });
    expect(stops).toBe(1);
  });

  test('rejects the first waiting reader with the error and ends the stream for the others', async () => {
    const waiting = [stream.next(), stream.next()];
    stream.fail(error);
    const [first, second] = await Promise.allSettled(waiting);
    expect(first).toEqual({ status: 'rejected', reason: error });
    expect(second).toEqual({ status: 'fulfilled', value: { value: undefined, done: true } });
  });

  test('buffers many small changes and delivers them in order', async () => {
    for (let i = 0; i < 20_000; i++) push(i);
    expect((await stream.next()).value).toBe(0);
    push(20_000);
    // Read until an item is out of order.
    let last = 0;
    while (last < 20_000) {
      const item = await stream.next();
      if (item.value !== last + 1) break;
      last++;
    }
    expect(last).toBe(20_000);
    expect(stops).toBe(0);
  });

  test('delivers 64 MiB of unread items and then fails with WATCH_OVERFLOW', async () => {
    const itemOverheadBytes = 256;
    const halfBufferBytes = 32 * 2 ** 20 - itemOverheadBytes;
    for (let i = 0; i < 10; i++) {
      push(i, halfBufferBytes);
      expect((await stream.next()).value).toBe(i);
    }
    for (let i = 0; i < 3; i++) push(i, halfBufferBytes);
    for (let i = 0; i < 2; i++) expect((await stream.next()).value).toBe(i);
    await expect(stream.next()).rejects.toMatchObject({
      code: 'WATCH_OVERFLOW',
      message: expect.stringContaining('64 MiB'),
    });
    expect(stops).toBe(1);
  });
});
