import { afterEach, expect, test } from '@jest/globals';
import type { ConfigInput, Peer } from '../../../src/index.ts';
import { TrustStore } from '../../../src/model/security/trust-store.ts';
import { KeyPair } from '../../../src/security/key-pair.ts';
import { eventually } from '../../tools/eventually.ts';
import { PeerFixture, SECURE } from '../../tools/peer-fixture.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

const RETENTION_MS = 2000;
const CONFIG: Partial<ConfigInput> = {
  gossip: { dialBackoffMs: [20, 200], evictAfterMs: RETENTION_MS, durableWatermarkIntervalMs: 200 },
};
const grants = ['read default:*'];

const peers = new PeerFixture(SECURE);
afterEach(() => peers.close());

const readLines = (peer: Peer): string[] => peers.read(peer, 'trustStore').split('\n');
const readStore = (peer: Peer): TrustStore =>
  new TrustStore(new KeyPair(peers.read(peer, 'key')), readLines(peer));
const listTokens = async (peer: Peer): Promise<string[]> => (await peer.tokens()).map(({ name }) => name);

test('ended tokens leave the disk, and a revoked one does not return with an old peer', async () => {
  const a = await peers.open('a', CONFIG);
  await peers.openInvited('b', a, CONFIG);
  await a.createToken('live', { grants });
  await a.createToken('revoked', { grants });
  const old = await peers.openInvited('old', a, CONFIG);
  await eventually('the old peer has the tokens', async () => (await listTokens(old)).length === 2);
  await old.close();
  await a.revokeToken('revoked');
  await a.createToken('expired', { grants, ttlMs: 1 });
  await eventually('one token remains on disk', () => readStore(a).state.all('token').length === 1);
  const returned = await peers.open('old', CONFIG);
  await eventually('the old peer has the purge', async () => (await listTokens(returned)).join() === 'live');
  expect(await listTokens(a)).toEqual(['live']);
});
