/** A runner stops after the target has applied a batch, but before it has stored the checkpoint. */
import { jest } from '@jest/globals';
import { runConnector, type Sink } from '../../../src/connectors/index.ts';
import type { Database } from '../../../src/index.ts';
import { FeedReader } from '../../../src/services/watch/feed-reader.ts';
import { eventually } from '../../tools/eventually.ts';
import type { Proxy } from '../../tools/proxy.ts';
import type { Fixture } from '../ephemeral/fixture.ts';

function start(fixture: Fixture, db: Database, retentionMs: number, to: Sink): { close(): Promise<void> } {
  const ending = new AbortController();
  const running = runConnector(
    db,
    'c',
    { from: { bucket: 't' }, to, retentionMs },
    { signal: ending.signal },
  );
  return fixture.track({
    close() {
      ending.abort();
      return running;
    },
  });
}

interface Failover {
  readonly behind: Database;
  readonly proxy: Proxy;
  /** The values that the second runner has delivered. */
  readonly delivered: unknown[];
}

/** Delivers `new` without a checkpoint, and then starts a runner whose peer has only `old`. The caller restores the mocks. */
export async function failOver(fixture: Fixture, layout: object, retentionMs = 3_600_000): Promise<Failover> {
  // The peers advertise dead ports, so that no forwarded call bypasses the proxy.
  const ahead = await fixture.openPeer({
    dataDir: `${fixture.folder}/ahead`,
    advertise: 'http://127.0.0.1:1',
  });
  const { peer: behind, proxy } = await fixture.openBehindProxy(ahead, {
    dataDir: `${fixture.folder}/behind`,
    advertise: 'http://127.0.0.1:2',
    labels: { role: 'state' },
  });
  await behind.createBucket('t', layout);
  await behind.createBucket('connectors', { policy: 'leader', voters: 1, on: ['role=state'] });
  for (const peer of [ahead, behind]) {
    await eventually('both peers serve', async () => {
      const { placement } = await peer.showBucket('t');
      return placement.every(
        ({ holders }) => holders.filter(({ state }) => state === 'serving').length === 2,
      );
    });
  }

  // A runner reads its source through a session. This one thus reads one side, and commits at the other.
  const session = jest.spyOn(behind, 'session').mockImplementation((token) => ahead.session(token));
  const applied = new Set<unknown>();
  const first = start(fixture, behind, retentionMs, {
    write({ records }) {
      for (const { value } of records) applied.add(value);
      return Promise.reject(new Error('the response was lost'));
    },
  });
  await ahead.bucket('t').set('k', 'old', { acks: 'all' });
  await eventually('the target has the old value', () => applied.has('old'));
  proxy.partition();
  await ahead.bucket('t').set('k', 'new');
  await eventually('the target has the new value', () => applied.has('new'));
  await first.close();
  session.mockRestore();

  const isAheadOf = jest.spyOn(FeedReader.prototype, 'isAheadOf');
  const isFeedWaiting = (): boolean => isAheadOf.mock.results.some(({ value }) => value === true);
  const delivered: unknown[] = [];
  start(fixture, behind, retentionMs, {
    write({ records }) {
      delivered.push(...records.map(({ value }) => value));
      return Promise.resolve(undefined);
    },
  });
  await eventually('the second runner waits or delivers', () => isFeedWaiting() || delivered.length > 0);
  return { behind, proxy, delivered };
}
