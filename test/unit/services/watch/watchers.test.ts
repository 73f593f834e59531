import { expect, test } from '@jest/globals';
import type { BucketName } from '../../../../src/model/base/ids.ts';
import { Watchers } from '../../../../src/services/watch/watchers.ts';
import { TableRegistry } from '../../../../src/model/base/table-registry.ts';

const bucket = 'default' as BucketName;

test('delivers a change to the watchers with a matching prefix, without visiting the others', () => {
  const watchers = new Watchers(new TableRegistry(), () => () => undefined);
  const received: string[] = [];
  const add = (prefix: string): (() => void) =>
    watchers.add(bucket, {
      prefix,
      listener: ({ key }) => void received.push(`${prefix}<${key}`),
      onEnd: () => undefined,
    });
  /** Emits a change, and returns its deliveries as `prefix<key`. */
  const emit = (key: string): string[] => {
    watchers.emitRow(bucket, { bucket, key, value: '1', version: '', timestamp: '' });
    return received.splice(0).sort();
  };
  for (const prefix of ['', 'a']) add(prefix);
  const stop = add('ab');
  for (const prefix of ['ab', 'b']) add(prefix);
  expect(emit('abc')).toEqual(['<abc', 'a<abc', 'ab<abc', 'ab<abc']);
  expect(emit('a')).toEqual(['<a', 'a<a']);
  // A second call must not remove the other watcher of the same prefix.
  stop();
  stop();
  expect(emit('ab')).toEqual(['<ab', 'a<ab', 'ab<ab']);

  let accesses = 0;
  const watched = { prefix: 'user:', listener: () => undefined, onEnd: () => undefined };
  const get = (target: typeof watched, name: keyof typeof watched): unknown => {
    accesses++;
    return target[name];
  };
  for (let i = 0; i < 10_000; i++) {
    watchers.add(bucket, new Proxy({ ...watched, prefix: `user:${i}:` }, { get }));
  }
  accesses = 0;
  emit('abc');
  expect(accesses).toBe(0);
});
