import { describe, expect, test } from '@jest/globals';
import { hear, type Heard } from '../../../../src/services/diagnostics/peer-response.js';
import { Recorder } from '../../../../src/services/diagnostics/metrics-recorder.js';
import type { WriteArrival } from '../../../../src/services/diagnostics/report.js';
import { Roll } from '../../../../src/services/diagnostics/lag-table.js';
import { Sample } from '../../../../src/services/diagnostics/trace-sampler.js';
import { Trail } from '../../../../src/services/diagnostics/trace-builder.js';

const idOf = (name: string): string => name.repeat(21);
const write = (seq: number) => ({ bucket: 'b', version: `${idOf('o')}.${seq}`, key: `k${seq}`, at: seq });
const from = (name: string, at: number): WriteArrival => ({ at, from: { peer: idOf(name), via: 'push' } });

/** Of a peer that has the writes up to `last`; it was asked at 0, and has answered by 10. */
const said = (name: string, last: number, more: object = {}, status: object = {}) => ({
  id: idOf(name),
  name,
  url: `http://${name}`,
  clock: 5,
  cluster: 'c',
  unreachable: [],
  arrivals: [],
  vectors: { b: [[idOf('o'), [1, last]]] },
  status: {
    version: '1',
    uptimeMs: 1,
    buckets: { b: { policy: 'lww', keys: 0, hash: '' } },
    links: [],
    writes: [],
    ...status,
  },
  ...more,
});
const heard = (...args: Parameters<typeof said>): Heard => hear(said(...args), 0, 10) as Heard;

test.each([
  { url: 'javascript:alert(1)' },
  { vectors: { b: [[idOf('o'), [5, 9, 1, 2]]] } },
  { status: null },
])('%j is no report', (more) => {
  expect(hear(said('a', 1, more), 0, 10)).toBeUndefined();
});

describe('the roll', () => {
  test.each([
    ['keeps up', 5, 0],
    ['stays three seconds behind', 300, 2_000],
    ['is stuck', Infinity, 19_000],
  ])('of a peer that %s under load', (_what, lag, behindMs) => {
    const roll = new Roll();
    const rounds = Array.from({ length: 20 }, (_, i) =>
      roll.call([heard('a', 1_000 + 100 * i), heard('b', Math.max(1, 1_000 + 100 * i - lag))], [], 1_000 * i),
    );
    expect(rounds.at(-1)).toMatchObject([{ behindMs: 0 }, { behindMs }]);
  });

  test('knows that it is our own clock that is off', () => {
    const peers = new Roll().call(
      [heard('a', 1), heard('b', 1, { clock: -60_000 }), heard('c', 1, { clock: -60_000 })],
      [],
      0,
    );
    expect(peers.map(({ clockAheadMs }) => clockAheadMs)).toEqual([60_000, 0, 0]);
  });

  test('counts what a silent peer misses, and nothing that is under another policy', () => {
    const roll = new Roll();
    const other = heard('c', 99, {}, { buckets: { b: { policy: 'fww', keys: 0, hash: '' } } });
    roll.call([heard('a', 1), heard('b', 1)], [], 0);
    const [, silent] = roll.call(
      [heard('a', 4), other],
      [{ id: idOf('b'), name: null, url: null, goneMs: 300 }],
      500,
    );
    expect(silent).toMatchObject({ name: 'b', status: null, unresponsiveMs: 300, lag: { b: 3 } });
  });
});

describe('a trail', () => {
  const traced = (...all: Heard[]) => {
    const trail = new Trail(write(1));
    trail.follow(all, 0);
    return trail.trace.arrivals.map(({ peer, hops, ms }) => [peer[0], hops, ms]);
  };

  test('sets wrong clocks right, and puts no child before its parent', () => {
    expect(
      traced(
        heard('c', 1, { arrivals: [from('b', 103)] }),
        heard('b', 1, { clock: 60_010, arrivals: [from('a', 60_107)] }),
        heard('a', 1, { arrivals: [{ at: 100 }] }),
      ),
    ).toEqual([
      ['a', 0, 0],
      ['b', 1, 7],
      ['c', 2, 7],
    ]);
  });

  test('ends where two have it from each other', () => {
    expect(
      traced(heard('a', 1, { arrivals: [from('b', 1)] }), heard('b', 1, { arrivals: [from('a', 1)] })),
    ).toEqual([
      ['a', null, null],
      ['b', null, null],
    ]);
  });
});

test('a sample stays small under load, and does not lose sight of a slow write', () => {
  const sample = new Sample();
  for (let last = 2; last < 200; last++)
    sample.renew([heard('a', last, {}, { writes: [write(last)] }), heard('b', 1)], last);
  expect(sample.trails).toHaveLength(32);
  const now = [heard('a', 199), heard('b', 2, { arrivals: [from('a', 5_002)] })];
  for (const trail of sample.trails) trail.follow(now, 0);
  expect([sample.renew(now, 0), sample.renew(now, 0)]).toEqual([[5_000], []]);
});

test('a write that a newcomer has fetched an hour later is no delay', () => {
  const sample = new Sample();
  const now = [
    heard('a', 1, {}, { writes: [write(1)] }),
    heard('b', 1, { arrivals: [from('a', 3_600_000)] }),
  ];
  sample.renew(now, 3_600_000);
  for (const trail of sample.trails) trail.follow(now, 0);
  expect(sample.renew(now, 3_600_000)).toEqual([]);
});

test('a write that was replaced behind a cut counts for as long as it was missed', () => {
  const sample = new Sample();
  const apart = [heard('a', 2, {}, { writes: [write(2)] }), heard('b', 1)];
  for (const now of [2, 6_002]) sample.renew(apart, now);
  for (const trail of sample.trails) trail.follow([heard('a', 3), heard('b', 3)], 0);
  expect(sample.renew([], 6_500)).toEqual([6_000]);
});

test('a recorder keeps ten minutes of an hour', () => {
  const recorder = new Recorder(0);
  for (let i = 1; i <= 1_800; i++) {
    for (let ms = 1; ms <= 100; ms++) recorder.changed(ms);
    recorder.surveyed([], [i]);
    recorder.close(
      {
        at: i,
        received: 150 * i,
        duplicates: 50 * i,
        links: 2,
        behind: {},
        unreachable: [],
        memoryBytes: 1,
        diskBytes: null,
      },
      2_000 * i,
    );
  }
  const { points, convergenceLatency } = recorder.read();
  expect(points).toHaveLength(300);
  expect(points[0]).toMatchObject({
    at: 1_501,
    writesPerSecond: 50,
    redundancy: 1.5,
    replicationLatency: { p50Ms: 50, p99Ms: 99 },
  });
  expect(convergenceLatency).toEqual({ count: 300, p50Ms: 1_650, p99Ms: 1_797 });
});
