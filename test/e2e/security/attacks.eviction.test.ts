import { afterEach, beforeEach, expect, test } from '@jest/globals';
import type { Socket } from 'node:net';
import { TrustStore } from '../../../src/model/security/trust-store.js';
import type { Peer } from '../../../src/index.js';
import { KeyPair } from '../../../src/security/key-pair.js';
import { SecurePeers, isLinked, linked } from '../../tools/secure-peers.js';
import { eventually } from '../../tools/eventually.js';
import { Intruder, newcomer, requestOf, statusOf } from '../../tools/intruder.js';
import { findFreePorts } from '../../tools/ports.js';
import { RawPeer } from '../../tools/raw-peer.js';

let peers: SecurePeers;
const intruder = new Intruder();
beforeEach(() => void (peers = new SecurePeers()));
afterEach(() => {
  intruder.leave();
  return peers.close();
});

const linesOf = ({ records }: TrustStore): string[] => records.map(({ json }) => json);

/** A peer, and the key of another member, `m`, which does not run. */
async function robbed(): Promise<[Peer, TrustStore]> {
  const a = await peers.open('a');
  const m = await peers.invited('m', a);
  await m.close();
  return [a, new TrustStore(new KeyPair(peers.read(m, 'key')))];
}

/** Has `m` bring these records in, by way of its file. */
async function publish(to: Peer, register: TrustStore): Promise<void> {
  const lines = linesOf(register);
  peers.write('m/keys/register.ndjson', [peers.read({ name: 'm' }, 'register'), ...lines].join('\n'));
  const m = await peers.open('m');
  await eventually('they have come', () => lines.every((line) => peers.read(to, 'register').includes(line)));
  await m.close();
}

async function proven(at: Peer, as: TrustStore): Promise<Socket> {
  const channel = await intruder.dial(at);
  await channel.claim(as);
  await channel.say({ name: 'm', cluster: 'rumeur' });
  return channel.socket;
}

test('a connection that was proven before the eviction gets neither a link nor a report after it', async () => {
  const [a, stolen] = await robbed();
  expect(await statusOf(await proven(a, stolen), requestOf('/node-summary'))).toBe(200);
  const [forLink, forReport] = [await proven(a, stolen), await proven(a, stolen)];
  await a.removePeer(stolen.self, { evict: true });
  const raw = await RawPeer.dial(a.url, undefined, forLink);
  await raw.ends();
  expect(raw.heard.map(({ type }) => type)).toEqual(['goodbye']);
  expect(await statusOf(forReport, requestOf('/node-summary'))).toBe(403);
});

test('an eviction ends all links of a key, whatever ids and names they go by', async () => {
  const [a, stolen] = await robbed();
  const links: RawPeer[] = [];
  for (const name of ['a', stolen.self]) {
    const raw = await RawPeer.dial(a.url, undefined, await proven(a, stolen));
    raw.send(raw.hello({ name }));
    await eventually('it is linked', async () => (await a.getPeers()).some(({ id }) => id === raw.id));
    links.push(raw);
  }
  await a.removePeer(stolen.self, { evict: true });
  await eventually('all are cut', () => links.every(({ closed }) => closed), { withinMs: 2000 });
});

test('a voter cannot keep its key by staying linked, and the other two go on', async () => {
  const voters = await findFreePorts(3);
  const config = {
    cluster: { secretFile: peers.write('secret', newcomer().self) },
    buckets: { default: { policy: 'leader', voters, forward: true } },
  } as const;
  const open = (i: number): Promise<Peer> => peers.open(`voter${i}`, { ...config, port: voters[i] ?? 0 });
  const [a, b, m] = await Promise.all([open(0), open(1), open(2)]);
  await eventually('one leads', () => a.set('Ville', 'Lyon'));
  await linked(a, b, m);
  await a.removePeer((await m.status()).fingerprint ?? '', { evict: true });
  await eventually('it is cut', async () => !(await isLinked(a, m)) && !(await isLinked(b, m)), {
    withinMs: 2000,
  });
  await eventually('one of the two leads', () => b.set('Ville', 'Nice'));
});

test('an evicted key admits no second one', async () => {
  const [[a, stolen], second] = [await robbed(), newcomer()];
  stolen.declare({ kind: 'admit', subject: second.self, name: 'second' });
  await a.removePeer(stolen.self, { evict: true });
  expect(await (await intruder.dial(a)).claim(second, { path: linesOf(stolen) })).toEqual({
    refused: 'stranger',
  });
});

test('nor does a key that it has hidden by an eviction of its own, which keeps an heir that nobody has seen', async () => {
  const [[a, stolen], hidden, heir] = [await robbed(), newcomer(), newcomer()];
  stolen.declare({ kind: 'admit', subject: hidden.self, name: 'hidden' });
  stolen.declare({ kind: 'evict', subject: hidden.self, kept: [heir.self] });
  await publish(a, stolen);
  await a.removePeer(stolen.self, { evict: true });
  expect((await a.getPeers()).filter(({ fingerprint }) => fingerprint)).toEqual([]);
  hidden.declare({ kind: 'admit', subject: heir.self, name: 'heir' });
  expect(await (await intruder.dial(a)).claim(heir, { path: linesOf(hidden) })).toEqual({
    refused: 'stranger',
  });
});

test('an eviction outlasts a file that is torn within it', async () => {
  const [a, stolen] = await robbed();
  await a.removePeer(stolen.self, { evict: true });
  await a.close();
  peers.write('a/keys/register.ndjson', peers.read(a, 'register').slice(0, -20));
  // The store brings it back; then the file alone must do.
  for (const config of [{}, { storage: 'memory' }] as const) {
    const again = await peers.open('a', config);
    expect(await (await intruder.dial(again)).claim(stolen)).toEqual({ refused: 'evicted' });
    await again.close();
  }
});

test('in permissive mode, a link without proofs is not offered the records', async () => {
  const a = await peers.open('a', { security: { mode: 'permissive' } });
  const raw = await RawPeer.dial(a.url, undefined, intruder.connect(a));
  expect((await raw.hears('hello')).buckets.map(({ bucket }) => bucket)).toEqual([
    'default',
    'rumeur-writers',
  ]);
});
