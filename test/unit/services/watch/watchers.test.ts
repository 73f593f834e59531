import { expect, test } from '@jest/globals';
import type { BucketName } from '../../../../src/model/base/ids.js';
import { Watchers } from '../../../../src/services/watch/watchers.js';
import { TableRegistry } from '../../../../src/model/base/table-registry.js';

const bucket = 'default' as BucketName;

test('a change is told to those whose prefix fits, and costs nothing for all others', () => {
  const watchers = new Watchers(new TableRegistry());
  const heard: string[] = [];
  const add = (prefix: string): (() => void) =>
    watchers.add(bucket, {
      prefix,
      listener: ({ key }) => void heard.push(`${prefix}<${key}`),
      onEnd: () => undefined,
    });
  const tell = (key: string): string[] => {
    watchers.emitRow(bucket, { bucket, key, value: '1', version: '', timestamp: '' });
    return heard.splice(0).sort();
  };
  const stops = ['', 'a', 'ab', 'ab', 'b'].map(add);
  expect(tell('abc')).toEqual(['<abc', 'a<abc', 'ab<abc', 'ab<abc']);
  expect(tell('a')).toEqual(['<a', 'a<a']);
  stops[2]?.();
  stops[2]?.();
  expect(tell('ab')).toEqual(['<ab', 'a<ab', 'ab<ab']);

  let looks = 0;
  const watched = { prefix: 'user:', listener: () => undefined, onEnd: () => undefined };
  const get = (target: typeof watched, name: keyof typeof watched): unknown => {
    looks++;
    return target[name];
  };
  for (let i = 0; i < 10_000; i++)
    watchers.add(bucket, new Proxy({ ...watched, prefix: `user:${i}:` }, { get }));
  looks = 0;
  tell('abc');
  expect(looks).toBe(0);
});
