import { describe, expect, test } from '@jest/globals';
import { parseResponse, type PeerResponse } from '../../../../src/services/diagnostics/response-collector.ts';
import { MetricsRecorder } from '../../../../src/services/diagnostics/metrics-recorder.ts';
import type { WriteArrival } from '../../../../src/contract/schemas/diagnostics.ts';
import { LagTable } from '../../../../src/services/diagnostics/lag-table.ts';
import { TraceSampler, TraceBuilder } from '../../../../src/services/diagnostics/write-tracing.ts';

const toId = (name: string): string => name.repeat(21);
const write = (seq: number) => ({ bucket: 'b', version: `${toId('o')}.${seq}`, key: `k${seq}`, at: seq });
const pushedBy = (name: string, at: number): WriteArrival => ({
  at,
  from: { peer: toId(name), via: 'push' },
});

/**
 * Builds the summary of a peer that has all writes up to sequence number `last`. The request is sent at time
 * 0, and the response arrives at time 10.
 */
const buildSummary = (name: string, last: number, more: object = {}, status: object = {}) => ({
  id: toId(name),
  name,
  url: `http://${name}`,
  clock: 5,
  cluster: 'c',
  unreachable: [],
  arrivals: [],
  vectors: { b: [[toId('o'), [1, last]]] },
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
/** Builds a summary, and parses it as the response of that peer. */
const respond = (...args: Parameters<typeof buildSummary>): PeerResponse =>
  parseResponse(buildSummary(...args), 0, 10) as PeerResponse;

test.each([
  { url: 'javascript:alert(1)' },
  { vectors: { b: [[toId('o'), [5, 9, 1, 2]]] } },
  { status: null },
])('%j is not a valid summary', (more) => {
  expect(parseResponse(buildSummary('a', 1, more), 0, 10)).toBeUndefined();
});

describe('LagTable', () => {
  test.each([
    ['keeps up', 5, 0],
    ['stays three seconds behind', 300, 2_000],
    ['is stuck', Infinity, 19_000],
  ])('reports the lag time of a peer that %s under load', (_what, lag, behindMs) => {
    const lagTable = new LagTable();
    const rounds = Array.from({ length: 20 }, (_, second) => {
      const written = 1_000 + 100 * second;
      const received = Math.max(1, written - lag);
      return lagTable.update([respond('a', written), respond('b', received)], [], 1_000 * second);
    });
    expect(rounds.at(-1)).toMatchObject([{ behindMs: 0 }, { behindMs }]);
  });

  test('lists each silent peer, also if other peers have its address', () => {
    const expected = ['b', 'c'].map((name) => ({ id: toId(name), name, url: 'http://a' }));
    const peers = new LagTable().update([respond('a', 1)], expected, 0);
    expect(peers.map(({ name }) => name)).toEqual(['a', 'b', 'c']);
  });

  test('dates a silence from the latest contact of any peer, and not from the first query', () => {
    const gone = { id: toId('x'), name: 'x', url: null };
    const witness = (name: string, silentMs: number): PeerResponse =>
      respond(name, 1, { unreachable: [{ ...gone, silentMs }] });
    const lagTable = new LagTable();
    const witnesses = [witness('a', 0), witness('b', 90_000), witness('c', 60_000)];
    expect(lagTable.update(witnesses, [gone], 0).at(-1)?.unresponsiveMs).toBe(60_000);
    expect(lagTable.update([witness('a', 0)], [gone], 5_000).at(-1)?.unresponsiveMs).toBe(0);
  });

  test('detects that the local clock is the one that is wrong', () => {
    const peers = new LagTable().update(
      [respond('a', 1), respond('b', 1, { clock: -60_000 }), respond('c', 1, { clock: -60_000 })],
      [],
      0,
    );
    expect(peers.map(({ clockAheadMs }) => clockAheadMs)).toEqual([60_000, 0, 0]);
  });

  test('counts the writes that an unresponsive peer lacks, except in buckets where it uses another policy', () => {
    const lagTable = new LagTable();
    const withOtherPolicy = respond('c', 99, {}, { buckets: { b: { policy: 'fww', keys: 0, hash: '' } } });
    lagTable.update([respond('a', 1), respond('b', 1)], [], 0);
    const [, silent] = lagTable.update(
      [respond('a', 4), withOtherPolicy],
      [{ id: toId('b'), name: null, url: null, silentMs: 300 }],
      500,
    );
    expect(silent).toMatchObject({ name: 'b', status: null, unresponsiveMs: 300, lag: { b: 3 } });
  });
});

describe('TraceBuilder', () => {
  const traced = (...all: PeerResponse[]) => {
    const builder = new TraceBuilder(write(1));
    builder.update(all, 0);
    return builder.trace.arrivals.map(({ peer, hops, ms }) => ({ peer: peer[0], hops, ms }));
  };

  test('corrects for clock offsets, and never lists a peer before the peer that sent it the write', () => {
    const trace = traced(
      respond('c', 1, { arrivals: [pushedBy('b', 103)] }),
      respond('b', 1, { clock: 60_010, arrivals: [pushedBy('a', 60_107)] }),
      respond('a', 1, { arrivals: [{ at: 100 }] }),
    );
    expect(trace).toEqual([
      { peer: 'a', hops: 0, ms: 0 },
      { peer: 'b', hops: 1, ms: 7 },
      { peer: 'c', hops: 2, ms: 7 },
    ]);
  });

  test('counts a silent peer that had the write, but not a peer that has left', () => {
    const builder = new TraceBuilder(write(1));
    const staying = respond('b', 1, { arrivals: [pushedBy('a', 107)] });
    builder.update([respond('a', 1, { arrivals: [{ at: 100 }] }), staying], 0);
    builder.update([staying], 0, [{ id: toId('a'), name: 'a', url: null }]);
    expect(builder.propagation.replicas).toBe(2);
    builder.update([staying], 0);
    expect(builder.propagation).toMatchObject({ replicas: 1, by: toId('a'), ms: 7 });
  });

  test('names the peers that have a write without a record of its arrival, once it has asked them', () => {
    const builder = new TraceBuilder(write(1));
    const responses = [
      respond('a', 1, { clock: 60_010, arrivals: [{ at: 60_100 }] }),
      respond('b', 1, { arrivals: [null] }),
    ];
    builder.update(responses, -1);
    expect(builder.propagation).not.toHaveProperty('unrecordedAt');
    builder.update(responses, 0);
    expect(builder.propagation).toMatchObject({ writtenAt: 60_100, unrecordedAt: [toId('b')] });
  });

  test('terminates when two peers report each other as the sender', () => {
    const trace = traced(
      respond('a', 1, { arrivals: [pushedBy('b', 1)] }),
      respond('b', 1, { arrivals: [pushedBy('a', 1)] }),
    );
    expect(trace).toEqual([
      { peer: 'a', hops: null, ms: null },
      { peer: 'b', hops: null, ms: null },
    ]);
  });
});

test('the sampler stays bounded under load, and keeps tracing a slow write', () => {
  const sampler = new TraceSampler();
  for (let last = 2; last < 200; last++) {
    sampler.update([respond('a', last, {}, { writes: [write(last)] }), respond('b', 1)], last);
  }
  expect(sampler.builders).toHaveLength(32);
  const responses = [respond('a', 199), respond('b', 2, { arrivals: [pushedBy('a', 5_002)] })];
  for (const builder of sampler.builders) builder.update(responses, 0);
  expect(sampler.update(responses, 0)).toEqual([5_000]);
  expect(sampler.update(responses, 0)).toEqual([]);
});

test('the sampler lists the old write of a peer that responds again below a newer write', () => {
  const sampler = new TraceSampler();
  const awake = respond('a', 2, {}, { writes: [write(2)] });
  sampler.update([awake], 10);
  sampler.update([awake, respond('b', 2, {}, { writes: [write(1)] })], 20);
  expect(sampler.latest.map(({ name }) => name.version)).toEqual([write(2).version, write(1).version]);
});

test('the sampler ignores the delay of a write that a new peer fetched an hour later', () => {
  const sampler = new TraceSampler();
  const responses = [
    respond('a', 1, {}, { writes: [write(1)] }),
    respond('b', 1, { arrivals: [pushedBy('a', 3_600_000)] }),
  ];
  sampler.update(responses, 3_600_000);
  for (const builder of sampler.builders) builder.update(responses, 0);
  expect(sampler.update(responses, 3_600_000)).toEqual([]);
});

test('for a write superseded during a partition, the sampler reports how long a peer lacked it', () => {
  const sampler = new TraceSampler();
  const partitioned = [respond('a', 2, {}, { writes: [write(2)] }), respond('b', 1)];
  for (const now of [2, 6_002]) sampler.update(partitioned, now);
  for (const builder of sampler.builders) builder.update([respond('a', 3), respond('b', 3)], 0);
  expect(sampler.update([], 6_500)).toEqual([6_000]);
});

/** Returns the state of a peer after some intervals of constant load. */
const createSnapshot = (intervals: number): Parameters<MetricsRecorder['endInterval']>[0] => ({
  clock: intervals,
  counters: {
    pushesReceived: 150 * intervals,
    pushesDuplicate: 50 * intervals,
    valueCacheHits: 30 * intervals,
    valueCacheMisses: 10 * intervals,
    pipelinedCalls: 40 * intervals,
    pipelinedPackets: 5 * intervals,
    topicGaps: 3 * intervals,
    laggedReads: 5 * intervals,
  },
  load: { links: 2, behind: {}, memoryBytes: 1, flushMs: null },
  activity: { refusals: new Map([['FORBIDDEN', 6 * intervals]]), messages: new Map(), wakeUps: new Map() },
  unreachable: [],
  resources: { readOnly: false },
});
const NO_CALLS = {
  blockedMs: 0,
  callsPerSecond: 0,
  errorsPerSecond: 0,
  callLatency: null,
};

test('the recorder keeps the last ten minutes of an hour of samples', () => {
  const recorder = new MetricsRecorder(0);
  for (let i = 1; i <= 1_800; i++) {
    for (let ms = 1; ms <= 100; ms++) recorder.addWrites(1, ms);
    recorder.addClusterStatus([], [i]);
    recorder.endInterval(createSnapshot(i), NO_CALLS, 2_000 * i);
  }
  const { points, convergenceLatency } = recorder.read();
  // Ten minutes are 300 intervals of two seconds: numbers 1,501 to 1,800.
  expect(points).toHaveLength(300);
  expect(points[0]).toMatchObject({
    at: 1_501,
    refusalsPerSecond: 3,
    writesPerSecond: 50,
    redundancy: 1.5,
    valueCacheHitRate: 0.75,
    callsPerPacket: 8,
    topicGaps: 3,
    laggedReads: 5,
    replicationLatency: { p50Ms: 50, p99Ms: 99 },
  });
  expect(convergenceLatency).toEqual({ count: 300, p50Ms: 1_650, p99Ms: 1_797 });
});

test('a sample has no ratios if the counters have not changed, or were reset', () => {
  const recorder = new MetricsRecorder(0);
  for (const intervals of [2, 2, 1]) recorder.endInterval(createSnapshot(intervals), NO_CALLS, 0);
  const unknown = { redundancy: null, valueCacheHitRate: null, callsPerPacket: null };
  expect(recorder.read().points.slice(1)).toMatchObject([unknown, unknown]);
});
