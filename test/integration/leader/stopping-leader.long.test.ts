// A stopping leader waits for only 2.5 seconds, so this test needs an idle machine.
import { expect, test } from '@jest/globals';
import type { Peer } from '../../../src/index.ts';
import { eventually } from '../../tools/eventually.ts';
import { PeerFixture } from '../../tools/peer-fixture.ts';
import { getOutcomeCode, openVoters, waitForLeader } from '../../tools/voters.ts';

test('closing the leader fails no write of another peer, and applies none twice', async () => {
  await using fixture = new PeerFixture();
  const peers = await openVoters(fixture, 4);
  const leader = await waitForLeader(peers);
  const others = peers.filter((peer) => peer !== leader);
  const outcomes: string[] = [];
  let isClosed = false;
  const keepWriting = async (peer: Peer): Promise<void> => {
    while (!isClosed) outcomes.push(await getOutcomeCode(peer.incr('count')));
  };
  const writers = others.map(keepWriting);
  await eventually('writes are in flight', () => outcomes.length > 30);
  await leader.close();
  isClosed = true;
  await Promise.all(writers);
  expect(new Set(outcomes)).toEqual(new Set(['done']));
  expect(await others[0]?.get('count', { consistency: 'linearizable' })).toBe(outcomes.length);
}, 60_000);
