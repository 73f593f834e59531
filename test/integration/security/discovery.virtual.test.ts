import { expect, test } from '@jest/globals';
import { connect } from '../../../src/client/connect.ts';
import { closeAfterEach } from '../../tools/close-after-each.ts';
import { eventually } from '../../tools/eventually.ts';
import { PeerFixture, SECURE } from '../../tools/peer-fixture.ts';
import { isLinked } from '../../tools/wait-until-linked.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

const track = closeAfterEach();

test('a client with a token discovers the members of a permissive cluster, but no stranger', async () => {
  const peers = track(new PeerFixture(SECURE));
  const peer = await peers.open('a', { security: { mode: 'permissive' } });
  const member = await peers.openInvited('b', peer, { security: { mode: 'permissive' } });
  const stranger = await peers.open('stranger', { security: { mode: 'off' }, peers: [peer.port] });
  await eventually('the stranger is linked', () => isLinked(peer, stranger));
  const listPorts = async (seed: { port: number }, token?: string): Promise<Set<number>> => {
    const db = track(
      await connect({ endpoints: [`http://127.0.0.1:${seed.port}`], ...(token && { token }) }),
    );
    const endpoints = await db.endpoints();
    return new Set(endpoints.map(({ url }) => Number(new URL(url).port)));
  };
  const token = peers.read(peer, 'adminToken');

  expect(await listPorts(peer)).toEqual(new Set([peer.port, member.port, stranger.port]));
  expect(await listPorts(peer, token)).toEqual(new Set([peer.port, member.port]));
  // A peer with security off has authenticated nobody.
  expect(await listPorts(stranger, token)).toEqual(new Set([stranger.port]));
});
