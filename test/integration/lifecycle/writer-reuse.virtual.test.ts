import { afterEach, beforeEach, describe, expect, jest, test } from '@jest/globals';
import { randomBytes } from 'node:crypto';
import type { ConfigInput, Peer } from '../../../src/index.ts';
import { parseDotWriterId } from '../../../src/model/vector/dot.ts';
import { eventually } from '../../tools/eventually.ts';
import { Proxy } from '../../tools/proxy.ts';
import { PeerFixture, SECURE } from '../../tools/peer-fixture.ts';
import { waitForHolders } from '../../tools/wait-for-holders.ts';
import { getOutcomeCode } from '../../tools/voters.ts';
import { declare, nameBuckets, readAll, writeToAll } from '../sessions/many-buckets.ts';
import { retryWhileBehind } from '../sessions/peer-pair.ts';
import { RemovalCluster } from './removal-cluster.ts';
import { setSessionWait } from '../../tools/set-session-wait.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

setSessionWait(1_000);

jest.setTimeout(60_000);
const PLAIN = { security: { mode: 'off' } } as const;
const peers = new PeerFixture(SECURE);
let cluster: RemovalCluster;

beforeEach(() => {
  cluster = new RemovalCluster();
});
afterEach(async () => {
  await Promise.all([peers.close(), cluster.close()]);
});

async function readTableSize(peer: Peer, table: string, token = ''): Promise<number> {
  const response = await fetch(`${peer.url}/metrics`, { headers: { authorization: `Bearer ${token}` } });
  const match = new RegExp(`rumeur_table_size\\{.*"${table}".*\\} (\\d+)`).exec(await response.text());
  return Number(match?.[1]);
}

const getWriterId = ({ version = '' }: { version?: string | undefined }): string => parseDotWriterId(version);

describe.each(['plain', 'secure'])('in a %s cluster', (mode) => {
  test('peers that write at once share one writer id, and continue its counters and sets', async () => {
    const secretFile = peers.write('secret', randomBytes(32).toString('base64'));
    const security = mode === 'plain' ? PLAIN : { cluster: { secretFile } };
    const config = {
      ...security,
      buckets: { hits: { policy: 'counter' }, tags: { policy: 'set' } },
    } as const;
    const main = await peers.open('main', config);
    const kinds: Partial<ConfigInput>[] = [
      { temporary: true },
      { temporary: true, storage: 'memory' },
      { storage: 'memory' },
      { temporary: true },
    ];
    const writerIds = new Set<string>();
    for (const [i, kind] of kinds.entries()) {
      const name = kind.storage ? `memory-${i}` : 'same-disk';
      const pod = await peers.open(name, { ...config, ...kind, peers: [main.url] });
      writerIds.add(getWriterId(await pod.set('key', i)));
      await pod.bucket('hits').incr('key');
      await pod.bucket('tags').sadd('key', [`tag-${i}`]);
      await pod.close();
    }
    expect(writerIds.size).toBe(1);
    expect(await main.bucket('hits').get('key')).toBe(kinds.length);
    expect(await main.bucket('tags').smembers('key').toArray()).toHaveLength(kinds.length);
  });
});

test('a borrower inherits the idempotency records of an id, but not its ephemeral keys or its authorship', async () => {
  const config = { ...PLAIN, buckets: { hits: { policy: 'counter' } } } as const;
  const main = await peers.open('main', config);
  const podConfig = { ...config, temporary: true, peers: [main.url] };
  const first = await peers.open('first', podConfig);
  const old = await first.set('old', 1);
  await first.set('online', true, { ephemeral: true });
  await first.bucket('hits').incr('key', 1, { idempotencyKey: 'once' });
  await first.close();
  await eventually('the id is pooled', async () => (await readTableSize(main, 'pooled_writer_ids')) === 1);
  const second = await peers.open('second', podConfig);
  await second.bucket('hits').incr('key', 1, { idempotencyKey: 'once' });
  expect(getWriterId(await second.set('new', 1))).toBe(getWriterId(old));
  await second.whenReady();
  expect(await second.bucket('hits').get('key')).toBe(1);
  expect(await second.has('online')).toBe(false);
  expect(JSON.stringify(await second.explain('new'))).toContain('"name":"second"');
  expect(JSON.stringify(await second.explain('old'))).not.toContain('"name":"second"');
  await second.close();
});

test('a session token follows its writer id to a borrower, and outlives a restart of the lender', async () => {
  const names = nameBuckets(50);
  const config = {
    ...PLAIN,
    gossip: { discovery: false, dialBackoffMs: [20, 200] },
    buckets: declare(names),
  } as const;
  const main = await peers.open('main', config);
  const proxy = await Proxy.to(main.port);
  try {
    const podConfig = { ...config, temporary: true, peers: [proxy.port] };
    const first = await peers.open('first', podConfig);
    const old = await first.set('key', 1);
    await first.close();
    const second = await peers.open('second', podConfig);
    expect(getWriterId(await second.set('key', 2))).toBe(getWriterId(old));
    await second.whenReady();
    proxy.partition();
    await eventually('the borrower is cut off', async () => (await main.getPeers()).length === 0);
    const token = await writeToAll(second, names);
    expect(await getOutcomeCode(readAll(main, token, names))).toBe('SESSION_BEHIND');
    proxy.heal();
    await second.close();
    await eventually('the id is pooled', async () => (await readTableSize(main, 'pooled_writer_ids')) === 1);
    await main.close();
    const restarted = await peers.open('main', config);
    expect(await retryWhileBehind(() => readAll(restarted, token, names))).toEqual(names.map(() => 1));
  } finally {
    await proxy.close();
  }
});

test('the replacements of a secure member share one writer id, also in the system buckets', async () => {
  const main = await cluster.open('main');
  const { token } = await main.createToken('metrics', { grants: ['admin *:*'] });
  for (const name of ['first', 'second']) {
    const member = await cluster.invite(name, main);
    await waitForHolders(main, 'default', 2);
    await member.set('key', name);
    await eventually('it has left', async () => (await cluster.run(member, 'decommission')).code === 0);
    await member.close();
  }
  expect(await readTableSize(main, 'pooled_writer_ids', token)).toBe(1);
  // The other id is that of `main`.
  expect(await readTableSize(main, 'writers', token)).toBe(2);
});

test('a temporary peer with an invited key gets its writer id back', async () => {
  const main = await peers.open('main', { labels: { shop: 'lyon' } });
  await main.createBucket('orders', { on: ['shop=lyon'] });
  const { invitation } = await main.invite({ labels: { shop: 'lyon' } });
  const invited = await peers.open('shop');
  await invited.join(invitation);
  await waitForHolders(main, 'orders', 2);
  await invited.close();
  const writerIds = new Set<string>();
  for (let i = 0; i < 2; i++) {
    const shop = await peers.open('shop', { temporary: true, peers: [main.url] });
    writerIds.add(getWriterId(await shop.bucket('orders').set('key', i)));
    await shop.close();
  }
  expect(writerIds.size).toBe(1);
});
