import { describe, expect, test } from '@jest/globals';
import { parseOptions } from '../../../bench/harness/options.ts';

describe('benchmark options', () => {
  test('--quick reduces every size', () => {
    const full = parseOptions([]);
    const quick = parseOptions(['--quick']);
    expect(quick.rounds).toBeLessThan(full.rounds);
    for (const [name, size] of Object.entries(quick.sizes)) {
      expect(size).toBeLessThan(full.sizes[name as keyof typeof full.sizes]);
    }
  });

  test('parses --rounds and --only, and scales the sizes that depend on --keys', () => {
    const { sizes, rounds, only } = parseOptions([
      '--keys',
      '300',
      '--rounds',
      '5',
      '--only',
      'write,latency',
    ]);
    expect(sizes).toMatchObject({ writes: 300, keys: 300, missed: 3, latencies: 300 });
    expect(rounds).toBe(5);
    expect(only).toEqual(['write', 'latency']);
  });

  test('--systems always includes Rumeur, and `before` needs a checkout', () => {
    expect(parseOptions(['--systems', 'etcd,redis']).systems).toEqual(['fsync', 'redis', 'etcd']);
    expect(parseOptions(['--systems', 'rumeur']).systems).toEqual(['fsync']);
    expect(parseOptions([]).systems).not.toContain('before');
    expect(parseOptions(['--before', 'old', '--systems', 'rumeur']).systems).toEqual(['before', 'fsync']);
    expect(() => parseOptions(['--systems', 'before'])).toThrow('needs --before');
    expect(() => parseOptions(['--systems', 'mysql'])).toThrow("unknown system 'mysql'");
  });

  test.each([[['--rounds', '0']], [['--keys', 'many']], [['--keys', '1.5']], [['--fast']], [['write']]])(
    'rejects %j',
    (argv) => {
      expect(() => parseOptions(argv)).toThrow();
    },
  );
});
