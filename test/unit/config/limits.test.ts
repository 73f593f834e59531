import { expect, test } from '@jest/globals';
import { type ConfigInput, parseConfig } from '../../../src/config/config.ts';

type Fields = Partial<ConfigInput>;
type Bucket = NonNullable<ConfigInput['buckets']>[string];

const SECURE = { security: { mode: 'required' } } as const;

const repeat = <T>(count: number, prefix: string, value: T): Record<string, T> =>
  Object.fromEntries(Array.from({ length: count }, (_, i) => [`${prefix}${i}`, value]));

const withBuckets = (count: number, bucket: Bucket = {}): Fields => ({ buckets: repeat(count, 'b', bucket) });

function withConnectors(count: number, prefix = ''): Fields {
  const connector = { from: { bucket: 'default', prefix }, to: { type: 'webhook', url: 'http://localhost' } };
  return { connectors: repeat(count, 'c', connector) } as Fields;
}

const withShards = (plain: number, on: string[]): Fields => ({
  labels: { site: 'lyon' },
  buckets: { ...repeat(plain, 'b', {}), sharded: { shards: 256, on } },
});

const LONG_SELECTORS = Array.from(
  { length: 64 },
  (_, i) => `${'a'.repeat(60)}=${String(i).padStart(60, '0')}`,
);

test.each<[what: string, most: number, build: (count: number) => Fields, problem: RegExp]>([
  ['buckets', 1021, withBuckets, /buckets: .*at most 1024/],
  ['buckets of a secure peer', 1020, (n) => ({ ...withBuckets(n), ...SECURE }), /buckets: .*at most 1024/],
  ['buckets beside a connector', 1020, (n) => ({ ...withBuckets(n), ...withConnectors(1) }), /at most 1024/],
  ['buckets beside own shards', 765, (n) => withShards(n, ['site=lyon']), /buckets: .*at most 1024/],
  ['buckets beside the shards of others', 1021, (n) => withShards(n, ['site=nice']), /at most 1024/],
  ['placed buckets', 768, (n) => withBuckets(n, { on: ['site=nice'] }), /buckets: .*at most 768/],
  ['sharded buckets', 3, (n) => withBuckets(n, { shards: 256 }), /buckets: found 1024 .*at most 768/],
  [
    'long selectors',
    28,
    (n) => ({ ...withBuckets(n, { on: LONG_SELECTORS }), ...SECURE }),
    /buckets: .*bytes/,
  ],
  ['peers', 1024, (n) => ({ peers: Array.from({ length: n }, (_, i) => i + 2) }), /peers: .*at most 1024/],
  ['connectors of one bucket', 64, withConnectors, /connectors: .*at most 64/],
  [
    'characters of a prefix',
    4096,
    (n) => withConnectors(1, 'é'.repeat(n)),
    /c0\.from\.prefix: .*at most 8192/,
  ],
])('%s: accepts %i, and refuses one more', (_, most, build, problem) => {
  expect(() => parseConfig({ port: 1, ...build(most) })).not.toThrow();
  expect(() => parseConfig({ port: 1, ...build(most + 1) })).toThrow(problem);
});
