import { afterAll, expect, test } from '@jest/globals';
import { connect } from '../../../src/client/connect.js';
import { Peer } from '../../../src/index.js';
import { eventually } from '../../tools/eventually.js';
import { SecurePeers } from '../../tools/secure-peers.js';
import { getOutcomeCode } from '../../tools/voters.js';
import { record, retryWhileBehind } from './peer-pair.js';
import { TEST_CLUSTER } from '../../tools/cluster-name.js';

const peers = new SecurePeers();
afterAll(() => peers.close());

const gossip = { durableWatermarkIntervalMs: 50, discovery: false };
const log = { level: 'silent' } as const;

test('a token stays short after many restarts, and a new peer serves it after its first sync', async () => {
  const hub = await peers.open('hub', { gossip, security: { mode: 'off' } });
  const open = (seeds = [hub.port]): Promise<Peer> =>
    Peer.open({ cluster: TEST_CLUSTER, port: 0, storage: 'memory', peers: seeds, gossip, log });
  // Each peer adds a writer id, because it writes before it can borrow one.
  for (let i = 0; i < 34; i++) {
    await using web = await open([]);
    await web.set(`k${i}`, i);
    await web.addPeer(hub.url);
    await eventually('the hub has the write', () => hub.has(`k${i}`));
  }
  const token = await eventually('a scan needs only a pruned row', async () => {
    const scanned = await record(hub, (db) => db.keys().toArray());
    expect(scanned).not.toContain('default');
    return scanned;
  });
  await using joined = await open();
  const keys = await retryWhileBehind(() => joined.session(token).keys().toArray());
  expect(keys).toHaveLength(34);

  // This peer has the hub's announcement and its writes, so it no longer needs the hub.
  await hub.close();
  expect(await eventually('the token is served', () => joined.session(token).get('k1'))).toBe(1);
  const local = joined.session();
  await local.set('offline', 1);
  expect(await local.get('offline')).toBe(1);
}, 120_000);

test('a peer does not prune the rows of buckets that the caller may not use', async () => {
  const names = Array.from({ length: 40 }, (_, i) => `secret-${i}`);
  const buckets = Object.fromEntries(names.map((n) => [n, {}]));
  const peer = await peers.open('secure', { gossip, buckets });
  const { token } = await peer.createToken('narrow', { grants: ['read,write default:*'] });
  await using narrow = await connect(`localhost:${peer.port}`, { token });
  const long = await record(peer, (db) => Promise.all(names.map((name) => db.bucket(name).set('k', 1))));
  const extend = async (session: ReturnType<Peer['session']>): Promise<string> => {
    await session.set('k', 1);
    return session.sessionToken();
  };
  await eventually('the rows are stable', async () => {
    const extended = await extend(peer.session(long));
    return !extended.includes('secret');
  });
  const extendedByNarrow = await extend(narrow.session(long));
  expect(extendedByNarrow.match(/secret/g)).toHaveLength(names.length);
  expect(await record(narrow, (db) => db.keys().toArray())).not.toContain('secret');
  expect(await getOutcomeCode(narrow.session(long).bucket('secret-0').get('k'))).toBe('FORBIDDEN');
}, 60_000);

test('a session that has read an absent key depends on its collected tombstone', async () => {
  const peer = await peers.open('collector', { gossip, security: { mode: 'off' } });
  await peer.set('k', 1);
  await peer.delete('k');
  await eventually(
    'the tombstone is collected',
    async () => (await peer.status()).counters['tombstonesDropped'],
  );
  await using unlinked = await Peer.open({ cluster: TEST_CLUSTER, port: 0, storage: 'memory', log });
  const token = await record(peer, (db) => db.get('k'));
  expect(await getOutcomeCode(unlinked.session(token).get('k'))).toBe('SESSION_BEHIND');
}, 60_000);
