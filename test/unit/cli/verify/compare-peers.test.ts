import { describe, expect, test } from '@jest/globals';
import { formatComparisons } from '../../../../cli/verify/compare-peers.ts';
import type { BucketComparison } from '../../../../src/contract/schemas/status.ts';
import type { PeerId } from '../../../../src/model/base/ids.ts';

const EQUAL: BucketComparison = {
  peer: 'peer-peer-peer-peer-1' as PeerId,
  name: 'other',
  url: 'http://127.0.0.1:1',
  bucket: 'default',
  result: 'equal',
  reason: null,
  behind: 0,
  ahead: 0,
  blocks: 0,
  differences: 0,
  examples: [],
  inconclusive: 0,
  roundTrips: 1,
  bytes: 1234,
  ms: 5,
};

/** Collapses runs of spaces. */
const squeezed = (text: string): string => text.replaceAll(/ {2,}/g, ' ');

describe('formatComparisons', () => {
  test('reports that nothing differs', () => {
    expect(squeezed(formatComparisons([EQUAL]))).toBe(
      'peer bucket result missing here missing there differences round trips bytes\n' +
        'http://127.0.0.1:1 default equal 0 0 0 1 1,234\n\nnothing differs\n',
    );
  });

  test('lists the differences', () => {
    const examples = Array.from({ length: 25 }, (_, i) => ({
      key: `k${i}`,
      version: `o.${i}`,
      where: 'only-there' as const,
    }));
    const setDifference = { key: 'k\n', member: 'm', version: 'o.1', where: 'replaced-there' } as const;
    const text = formatComparisons([
      EQUAL,
      { ...EQUAL, result: 'different', differences: 1100, examples },
      { ...EQUAL, result: 'different', differences: 1, examples: [setDifference], url: null },
      { ...EQUAL, result: 'lagging', behind: 7, inconclusive: 1 },
      { ...EQUAL, result: 'refused', reason: 'why', behind: null, ahead: null, url: null, name: null },
    ]);
    expect(text).toContain(
      'bucket default: 1,100 writes differ although both peers have the same version vector\n',
    );
    expect(text).toContain('\n  k19  present there, missing here (o.19)\n  and 1,080 more\n');
    expect(text).toContain('\n  "k\\n": m  present here, superseded there (o.1)\n');
    expect(text).toContain('1 write differs, possibly because writes are still in transit\n');
    expect(squeezed(text)).toContain('\nhttp://127.0.0.1:1 default lagging 7 0 0 1 1,234\n');
    expect(squeezed(text)).toContain('\npeer-peer-peer-peer-1 default refused - - - 1 1,234\n');
    expect(text).toMatch(/bucket default: why\n\nsomething differs, and 1 of 5 could not be compared\n$/);
  });

  test('says how many shards it has not compared', () => {
    const first = { ...EQUAL, shard: 0, shards: 2 };
    expect(formatComparisons([first, first])).toContain('bucket default: compared 1 of 2 shards; the others');
    expect(formatComparisons([first, { ...first, shard: 1 }])).toMatch(
      /default, shard 1 .*\n\nnothing differs/,
    );
  });

  test('does not count failed comparisons as differences', () => {
    const failed = { ...EQUAL, result: 'failed', reason: 'why' } as const;
    const formatLastLine = (...comparisons: BucketComparison[]): string | undefined =>
      formatComparisons(comparisons).trimEnd().split('\n').at(-1);
    expect(formatLastLine(EQUAL, EQUAL, failed)).toBe('nothing differs, but 1 of 3 could not be compared');
    expect(formatLastLine(failed, { ...failed, result: 'refused' })).toBe('none of 2 could be compared');
    expect(formatLastLine(failed)).toBe('none of 1 could be compared');
    expect(formatLastLine({ ...EQUAL, result: 'lagging', behind: 1 })).toBe('something differs');
  });
});
