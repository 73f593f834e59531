import { describe, expect, test } from '@jest/globals';
import { Balancer, chooseEndpoint } from '../../../../src/client/cluster/balancer.ts';
import { listDialablePeers } from '../../../../src/client/cluster/discovery.ts';
import {
  isFrozen,
  judgeState,
  mergeLeaders,
  type ObservedEndpoint,
} from '../../../../src/client/cluster/health.ts';
import type { BalanceRule } from '../../../../src/client/cluster/options.ts';

describe('balancing', () => {
  function countChoices(rule: BalanceRule, fields: object[], draws: number): number[] {
    const all = fields.map((overrides) => ({ weight: 1, rttMs: 1, inFlight: 0, credit: 0, ...overrides }));
    // A choice takes up to two random numbers. An even grid of 6 by 2 points gives exact counts.
    const columns = 6;
    const rows = 2;
    const chosen = Array.from({ length: draws }, (_, i) => {
      const column = i % columns;
      const row = Math.floor(i / columns) % rows;
      const numbers = [column / columns, row / rows];
      return chooseEndpoint(rule, all, () => numbers.shift() ?? 0);
    });
    return all.map((endpoint) => chosen.filter((candidate) => candidate === endpoint).length);
  }
  const WEIGHTS = [{ weight: 1 }, { weight: 2 }, { weight: 3 }];

  test('follows the weights exactly, and round robin ignores them', () => {
    expect(countChoices('weighted', WEIGHTS, 6)).toEqual([1, 2, 3]);
    expect(countChoices('weighted', WEIGHTS, 600)).toEqual([100, 200, 300]);
    expect(countChoices('round-robin', WEIGHTS, 6)).toEqual([2, 2, 2]);
  });

  test('by latency uses only the endpoints within 15 ms of the fastest', () => {
    expect(countChoices('latency', [{ rttMs: 1 }, { rttMs: 16 }, { rttMs: 17 }], 12)).toEqual([6, 6, 0]);
  });

  test('by latency never chooses the busiest endpoint', () => {
    // The less busy of two random endpoints wins. Of the three pairs, the idle endpoint wins two.
    expect(countChoices('latency', [{ inFlight: 0 }, { inFlight: 1 }, { inFlight: 9 }], 12)).toEqual([
      8, 4, 0,
    ]);
  });

  test('by latency stays with an endpoint until that one fails, and then does not return', () => {
    const a = { weight: 1, rttMs: 1, inFlight: 0, credit: 0 };
    const b = { ...a, rttMs: 2 };
    const balancer = new Balancer('latency', () => 0);
    expect(balancer.choose([a, b])).toBe(a);
    expect(balancer.choose([b])).toBe(b);
    expect(balancer.choose([b, a])).toBe(a);
    balancer.keepOnly([b]);
    expect(balancer.choose([a, b])).toBe(b);
  });
});

describe('health', () => {
  const observe = (fields: object = {}, report: object = {}): ObservedEndpoint => ({
    isUp: true,
    silentMs: 0,
    lastRttMs: 1,
    report: { isServing: true, known: 3, reachable: 3, leaders: {}, ...report },
    ...fields,
  });
  const judge = (...all: ObservedEndpoint[]): string[] => all.map((candidate) => judgeState(candidate, all));

  test('distinguishes healthy, silent, impaired and disconnected endpoints', () => {
    const all = [
      observe(),
      observe({ silentMs: 1000 }),
      observe({}, { isServing: false }),
      observe({ isUp: false }),
    ];
    expect(judge(...all)).toEqual(['healthy', 'degraded', 'degraded', 'down']);
  });

  test('degrades the minority side of a partition, but not the last survivor', () => {
    const alone = observe({}, { reachable: 1 });
    expect(judge(alone, observe({}, { reachable: 2 }), observe())).toEqual([
      'degraded',
      'healthy',
      'healthy',
    ]);
    expect(judge(alone, observe({ isUp: false }))).toEqual(['healthy', 'down']);
  });

  test.each<[situation: string, silentMs: number, otherEndpoint: object, isFrozen: boolean]>([
    ['another endpoint responds', 2250, {}, true],
    ['the silence is short', 2000, {}, false],
    ['all endpoints are silent', 5000, { silentMs: 4750 }, false],
    ['all endpoints are slow', 5000, { lastRttMs: 3000 }, false],
    ['it is the only endpoint and the timeout has passed', 10_000, { isUp: false }, true],
  ])('decides whether a silent endpoint is frozen when %s', (_case, silentMs, other, expected) => {
    const silent = observe({ silentMs });
    expect(isFrozen(silent, [silent, observe(other)], 10_000)).toBe(expected);
  });

  test('takes the leader from the highest term of the responsive endpoints', () => {
    const reporting = (id: string | null, term: number, fields = {}) =>
      observe(fields, { leaders: { b: { id, term } } });
    const all = [
      reporting('old', 1),
      reporting(null, 2),
      reporting('new', 2),
      reporting(null, 2),
      reporting('x', 3, { isUp: false }),
    ];
    expect(mergeLeaders(all).get('b')).toEqual({ id: 'new', term: 2 });
  });
});

describe('discovery', () => {
  const dial = (url: string, { needsTls }: { needsTls: boolean }): string[] => {
    const urls = ['http://10.0.0.2:1', 'http://127.0.0.1:2', 'http://[::1]:3', 'ftp://x:4', null];
    const peers = urls.map((candidate) => ({ id: 'b', url: candidate }));
    return listDialablePeers({ url, report: { peers } }, { needsTls }).map((peer) => peer.url);
  };

  test('dials a loopback address only if a local peer reports it', () => {
    expect(dial('http://db:1', { needsTls: false })).toEqual(['http://10.0.0.2:1']);
    expect(dial('http://localhost:1', { needsTls: false })).toHaveLength(3);
  });

  test('dials only authenticated addresses if there is a token', () => {
    const peers = [
      { id: 'stranger', url: 'http://evil:1' },
      { id: 'b', url: 'http://planted:1', authenticatedUrl: 'http://b:1' },
    ];
    const dialable = listDialablePeers(
      { url: 'https://a:1', report: { peers } },
      { needsTls: true, hasToken: true },
    );
    expect(dialable.map(({ url }) => url)).toEqual(['https://b:1']);
  });

  test('dials only with TLS if there is a token, even on this machine', () => {
    const schemes = dial('http://localhost:1', { needsTls: true }).map((url) => url.slice(0, 6));
    expect(schemes).toEqual(['https:', 'https:', 'https:']);
    expect(dial('https://db:1', { needsTls: false })).toEqual(['https://10.0.0.2:1']);
  });
});
