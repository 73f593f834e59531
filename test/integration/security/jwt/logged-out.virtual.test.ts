import { afterAll, beforeAll, expect, test } from '@jest/globals';
import { connect, type RumeurError } from '../../../../src/client/connect.ts';
import type { Peer } from '../../../../src/index.ts';
import { closeAfterEach } from '../../../tools/close-after-each.ts';
import { eventually } from '../../../tools/eventually.ts';
import { JwtPeers, signer } from './jwt-peers.ts';
import { useVirtualTime } from '../../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

const track = closeAfterEach();
let peers: JwtPeers;
let a: Peer;
let b: Peer;
beforeAll(async () => {
  peers = new JwtPeers();
  a = await peers.open('a');
  b = await peers.openInvited('b', a);
});
afterAll(() => peers.close());

test.each([1, 3])(
  'a feed and a view with %i endpoints report why the token function fails',
  async (count) => {
    let failure: Error | undefined;
    let ttlMs = 3000;
    const token = (): string => {
      if (failure) throw failure;
      return signer.sign('ann', { ttlMs });
    };
    // Nothing listens at the third address. The report must not wait for the time limit.
    const endpoints = [a.url, b.url, 'https://127.0.0.1:1'].slice(0, count);
    const options = { discover: false, token, timeoutMs: 60_000, onWarning: () => undefined };
    const db = track(await connect({ endpoints, ...options }));
    const reports: { status: string; error: RumeurError | undefined }[] = [];
    const prefix = 'users/ann/';
    void db.changes({ prefix, onStatus: (status, error) => reports.push({ status, error }) }).toArray();
    const view = db.view({ prefix });
    await view.ready;

    for (const message of ['logged out', 'the login server is down']) {
      failure = new Error(message);
      await eventually('the feed reports it', () => reports.at(-1)?.error?.cause === failure, {
        withinMs: 15_000,
      });
      expect(reports.at(-1)).toMatchObject({ status: 'disconnected', error: { code: 'UNAUTHENTICATED' } });
      await eventually('the view reports it', () => view.getSnapshot().error?.cause === failure);
      expect(view.getSnapshot().status).toBe('stale');
    }
    expect(reports.filter(({ error }) => error)).toHaveLength(2);

    failure = undefined;
    ttlMs = 60_000;
    await eventually('the view is live', () => view.getSnapshot().status === 'live');
    expect(view.getSnapshot().error).toBeUndefined();
    await eventually('the feed has resumed', () => reports.at(-1)?.status === 'reconnected');
  },
  60_000,
);

test('a feed reports a plain outage once the peer is gone too', async () => {
  const peer = await peers.open('c');
  let isLoggedIn = true;
  const token = (): string => (isLoggedIn ? signer.sign('ann', { ttlMs: 3000 }) : '');
  const db = track(await connect(peer.url, { token, onWarning: () => undefined }));
  const codes: (string | undefined)[] = [];
  void db.changes({ prefix: 'users/ann/', onStatus: (_, error) => codes.push(error?.code) }).toArray();
  await db.set('users/ann/started', true);
  isLoggedIn = false;
  await eventually('the feed reports the token', () => codes.length === 2, { withinMs: 15_000 });
  await peer.close();
  await eventually('the cause has gone', () => codes.length === 3);
  expect(codes).toEqual([undefined, 'UNAUTHENTICATED', undefined]);
}, 60_000);
