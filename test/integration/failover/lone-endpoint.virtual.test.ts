/** The rules for a client that has one endpoint, and for `close` when the peer or the process is slow. */
import { afterEach, expect, jest, test } from '@jest/globals';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { CLOSE_GRACE_MS, LISTING_INTERVAL_MS } from '../../../src/client/client-limits.ts';
import { connect, type ConnectOptions } from '../../../src/client/connect.ts';
import { MAX_REMOVALS } from '../../../src/model/removal.ts';
import { PeerReporter } from '../../../src/services/status/peer-reporter.ts';
import { WatchService } from '../../../src/services/watch/watch-service.ts';
import { eventually } from '../../tools/eventually.ts';
import { PeerFixture } from '../../tools/peer-fixture.ts';
import { Proxy } from '../../tools/proxy.ts';
import { getOutcomeCode } from '../../tools/voters.ts';
import { ConnectionWatches } from '../../../src/services/watch/connection-watches.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

jest.setTimeout(60_000);
const fixture = new PeerFixture();
afterEach(async () => {
  jest.restoreAllMocks();
  await fixture.close();
});

async function openThroughProxy(options?: ConnectOptions) {
  const peer = await fixture.open('a');
  const proxy = fixture.track(await Proxy.to(peer.port));
  const db = fixture.track(await connect(`127.0.0.1:${proxy.port}`, options));
  return { peer, proxy, db };
}

test('an idle client with a watch causes no probe and no cursor', async () => {
  const { peer, db } = await openThroughProxy();
  const change = db.watch({ prefix: 'watched' }).next();
  await db.set('other', 1);
  const report = jest.spyOn(PeerReporter.prototype, 'report');
  const cursor = jest.spyOn(WatchService.prototype, 'cursor');
  await peer.set('timer', 1, { ttlMs: 1.5 * LISTING_INTERVAL_MS });
  await eventually('a probe would be due', async () => !(await peer.has('timer')), { withinMs: 30_000 });
  expect(report).not.toHaveBeenCalled();
  expect(cursor).not.toHaveBeenCalled();
  await peer.set('watched', 1);
  await change;
});

test('an idle watch gets a new cursor before deletes of other keys make the old one expire', async () => {
  const { peer, db } = await openThroughProxy();
  db.watch({ prefix: 'watched' });
  await db.set('other', 1);
  const cursor = jest.spyOn(WatchService.prototype, 'cursor');
  await Promise.all(Array.from({ length: MAX_REMOVALS / 2 }, (_, i) => peer.delete(`other ${i}`)));
  await eventually('the peer has made a cursor', () => cursor.mock.calls.length > 0);
});

test('a silent lone endpoint keeps its connection, and a write that has waited there succeeds', async () => {
  const peer = await fixture.open('a');
  const proxy = fixture.track(await Proxy.to(peer.port));
  const db = fixture.track(await connect({ endpoints: [`127.0.0.1:${proxy.port}`], timeoutMs: 2_000 }));
  proxy.hold('both');
  const write = db.set('k', 1, { timeoutMs: 30_000 });
  for (let i = 0; i < 2; i++) expect(await getOutcomeCode(db.get('other'))).toBe('TIMEOUT');
  proxy.heal();
  await write;
  expect(proxy.connections).toBe(1);
});

test('no call fails while the only peer restarts', async () => {
  const peer = await fixture.open('a');
  // The writes run one after another, and their wait counts towards the time limit.
  const db = fixture.track(await connect(peer.url, { timeoutMs: 30_000 }));
  const writes = Promise.all(Array.from({ length: 200 }, (_, i) => db.set('k', i)));
  await peer.close();
  const restarted = await fixture.open('a', { port: peer.port });
  await writes;
  expect(await restarted.get('k')).toBe(199);
});

test('close does not take a pause of its own process for a silent peer', async () => {
  const { peer, db } = await openThroughProxy();
  const writes = Promise.all([1, 2, 3].map((value) => db.set('k', value)));
  const closed = db.close();
  await nextTurn();
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 1.2 * CLOSE_GRACE_MS);
  await Promise.all([closed, writes]);
  expect(await peer.get('k')).toBe(3);
});

test('close waits for a slow call at a peer that responds', async () => {
  const { db } = await openThroughProxy();
  const write = getOutcomeCode(db.set('k', 1, { acks: 2, timeoutMs: CLOSE_GRACE_MS / 2 }));
  await db.close();
  expect(await write).toBe('QUORUM_NOT_REACHED');
});

test('close gives up on a silent peer, and each call reports its outcome', async () => {
  const { proxy, db } = await openThroughProxy({ timeoutMs: 600_000 });
  proxy.hold('both');
  const sent = getOutcomeCode(db.set('k', 1));
  const waiting = getOutcomeCode(db.set('k', 2));
  await db.close();
  expect(await sent).toBe('OUTCOME_UNKNOWN');
  expect(await waiting).toBe('CLOSED');
});

test('a stream that starts after its deadline is stopped at the peer', async () => {
  const { proxy, db } = await openThroughProxy({ timeoutMs: 2_000 });
  const stop = jest.spyOn(ConnectionWatches.prototype, 'stop');
  proxy.hold('both');
  expect(await getOutcomeCode(db.watch().next())).toBe('TIMEOUT');
  proxy.heal();
  await eventually('the watch has stopped', () => stop.mock.calls.length > 0);
});
