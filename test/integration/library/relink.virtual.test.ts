import { afterEach, describe, test } from '@jest/globals';
import type { Peer } from '../../../src/index.ts';
import { eventually } from '../../tools/eventually.ts';
import { PeerFixture } from '../../tools/peer-fixture.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

const ROUNDS = 10;
/** A peer that waits for the longest backoff then misses every deadline of the test. */
const fixture = new PeerFixture({ gossip: { dialBackoffMs: [200, 3_600_000] } });
afterEach(() => fixture.close());

async function openPair(isSecure: boolean): Promise<{ listener: Peer; dialler: Peer }> {
  const config = { security: { mode: isSecure ? 'required' : 'off' } } as const;
  const listener = await fixture.open('listener', config);
  if (isSecure) return { listener, dialler: await fixture.openInvited('dialler', listener, config) };
  const dialler = await fixture.open('dialler', { ...config, peers: [listener.url] });
  await dialler.whenSynced();
  return { listener, dialler };
}

describe.each([false, true])('addPeer directly after removePeer (secure: %s)', (isSecure) => {
  test.each([{ sides: ['dialler'] }, { sides: ['listener'] }, { sides: ['dialler', 'listener'] }] as const)(
    'relinks at once at the $sides',
    async ({ sides }) => {
      const pair = await openPair(isSecure);
      const { listener, dialler } = pair;
      const findOther = (peer: Peer): Peer => (peer === dialler ? listener : dialler);
      const peers = sides.map((side) => pair[side]);
      for (let round = 0; round < ROUNDS; round++) {
        for (const peer of peers) await peer.removePeer(findOther(peer).url);
        const written = listener.set('round', round);
        for (const peer of peers) await peer.addPeer(findOther(peer).url);
        await written;
        await eventually('the write has arrived', async () => (await dialler.get('round')) === round);
      }
    },
    60_000,
  );
});
