import { cpSync } from 'node:fs';
import { join } from 'node:path';
import { expect, jest, test } from '@jest/globals';
import { closeAfterEach } from '../../tools/close-after-each.js';
import { eventuallyPasses } from '../../tools/eventually.js';
import { PeerFixture, SECURE } from '../../tools/peer-fixture.js';
import { waitUntilLinked } from '../../tools/wait-until-linked.js';

jest.setTimeout(60_000);
const track = closeAfterEach();

/** The copy knows `production` as a stored address, as its inviter, as a voter and as a holder. */
async function copyDirectory() {
  const peers = track(new PeerFixture(SECURE));
  const production = await peers.open('production', { labels: { site: 'hq' } });
  await production.createBucket('locks', { policy: 'leader', voters: 1 });
  await production.createBucket('placed', { on: ['site=hq'] });
  const original = await peers.openInvited('original', production);
  for (const bucket of ['default', 'locks', 'placed']) {
    await eventuallyPasses(`${bucket} accepts writes`, () => original.set('k', 'real', { bucket }));
  }
  await original.close();
  cpSync(join(peers.folder, 'original'), join(peers.folder, 'copy'), { recursive: true });
  return { peers, production };
}

test('a copy without seeds stays alone, also after a restart', async () => {
  const { peers, production } = await copyDirectory();
  for (let start = 0; start < 2; start++) {
    const copy = await peers.open('copy');
    for (const bucket of ['locks', 'placed']) {
      await expect(copy.set('k', 'test', { bucket, timeoutMs: 1000 })).rejects.toThrow();
    }
    await copy.clear({ all: true });
    const { peers: known } = await copy.status();
    expect(known.filter(({ state }) => state === 'connected')).toEqual([]);
    await copy.close();
  }
  expect(await production.get('k')).toBe('real');
});

test('a copy rejoins with addPeer, and keeps that address', async () => {
  const { peers, production } = await copyDirectory();
  const copy = await peers.open('copy');
  await copy.addPeer(production.url);
  await eventuallyPasses('the leader answers', () => copy.set('k', 1, { bucket: 'locks' }));
  await copy.close();
  await waitUntilLinked(await peers.open('copy'), production);
});
