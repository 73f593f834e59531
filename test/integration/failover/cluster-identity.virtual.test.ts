/** All peers of these tests have the same cluster name, unless a test says otherwise. */
import { afterEach, beforeEach, expect, jest, test } from '@jest/globals';
import { CliSession, type GlobalOptions } from '../../../cli/cli-session.ts';
import { connect, type Database } from '../../../src/client/connect.ts';
import { buildFastDefaults, PeerFixture } from '../../tools/peer-fixture.ts';
import { waitUntilLinked } from '../../tools/wait-until-linked.ts';
import { eventually } from '../../tools/eventually.ts';
import { findFreePorts } from '../../tools/ports.ts';
import { getOutcomeCode } from '../../tools/voters.ts';
import { setSessionWait } from '../../tools/set-session-wait.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

setSessionWait(1_000);

jest.setTimeout(60_000);
let peers: PeerFixture;
beforeEach(() => {
  peers = new PeerFixture(buildFastDefaults());
});
afterEach(() => peers.close());

const CLIENTS: [string, (url: string) => Promise<Database>][] = [
  ['one URL', (url) => connect(url)],
  ['endpoints', (url) => connect({ endpoints: [url] })],
];

const waitForCode = (code: string, call: () => Promise<unknown>): Promise<unknown> =>
  eventually(`the call fails with ${code}`, async () => (await getOutcomeCode(call())) === code);

test('connect refuses two clusters, although one of them misses a peer', async () => {
  const a = await peers.open('a');
  const b = await peers.open('b', { peers: [a.url] });
  const stranger = await peers.open('stranger');
  await waitUntilLinked(a, b);
  await b.close();
  await waitForCode('CLUSTER_MISMATCH', async () => {
    const db = await connect({ endpoints: [a.url, stranger.url] });
    await db.close();
  });
});

test.each(CLIENTS)(
  'a client with %s refuses a stranger at its address until it is reset',
  async (_, open) => {
    const [port = 0] = await findFreePorts(1);
    const own = await peers.open('own', { port });
    await using db = await open(own.url);
    await own.close();
    const stranger = await peers.open('stranger', { port });
    await waitForCode('CLUSTER_MISMATCH', () => db.set('k', 1));
    expect(await stranger.has('k')).toBe(false);
    db.resetSession();
    await eventually('the client uses the new cluster', () => db.set('k', 1));
  },
);

test.each(CLIENTS)('a client with %s accepts a temporary peer that has restarted', async (_, open) => {
  const hub = await peers.open('hub');
  const [port = 0] = await findFreePorts(1);
  const config = { port, storage: 'memory', temporary: true } as const;
  const web = await peers.open('web', { peers: [hub.url], ...config });
  await hub.set('k', 1);
  await web.whenReady();
  await using db = await open(web.url);
  await web.close();
  await peers.open('web', { peers: [hub.url], ...config });
  await eventually('the client works again', () => db.get('k'));
});

test('peers that were started apart refuse the tokens of each other, until addPeer joins them', async () => {
  const a = await peers.open('a');
  const b = await peers.open('b');
  await using db = await connect({ endpoints: [a.url] });
  await waitForCode('SESSION_INVALID', async () => {
    await db.set('k', 1);
    return b.session(db.sessionToken()).get('k');
  });
  await a.addPeer(b.url);
  const value = await eventually('b serves the token', () => b.session(db.sessionToken()).get('k'));
  expect(value).toBe(1);
  await eventually('the client uses b', async () => (await db.endpoints())[1]?.state === 'healthy');
  await a.close();
  expect(await db.get('k')).toBe(1);
});

test('a command fails over within its cluster, and stops if only another cluster answers', async () => {
  const a = await peers.open('a');
  const b = await peers.open('b', { peers: [a.url] });
  await waitUntilLinked(a, b);
  const [port = 0] = await findFreePorts(1);
  const options = { url: `${a.url},127.0.0.1:${port},${b.url}`, timeoutMs: 5_000 };
  const command = peers.track(new CliSession(undefined, options as GlobalOptions, undefined));
  const ended = command.withInvoker(async (invoker) => {
    await peers.open('stranger', { port });
    await a.close();
    const { value: status } = await invoker.call('status', []);
    expect(status.id).toBe(b.id);
    await b.close();
    await invoker.call('status', []);
  });
  await expect(ended).rejects.toMatchObject({
    code: 'CLUSTER_MISMATCH',
    hint: expect.stringContaining('--url'),
  });
});
