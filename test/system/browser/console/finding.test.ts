import { afterAll, beforeAll, expect, test } from '@jest/globals';
import type { Peer } from '../../../../src/index.ts';
import { PeerFixture } from '../../../tools/peer-fixture.ts';
import { expectAccessible, inBrowser } from './visit.ts';

const SLOW_MS = 90_000;
const fixture = new PeerFixture();

inBrowser('finding in the console', (visit) => {
  let peer: Peer;

  beforeAll(async () => {
    peer = await fixture.openWith({ port: 0, storage: 'memory', buckets: { cards: { policy: 'set' } } });
  });
  afterAll(() => fixture.close());

  test(
    'lists and counts the keys with a tag, and finds a member of a large set',
    async () => {
      await peer.set('order:1', 1, { tags: ['ann'] });
      await peer.set('order:2', 1, { tags: ['bob'] });
      const members = Array.from({ length: 100 }, (_, i) => `card${i}`);
      await peer.sadd('blocked', members, { bucket: 'cards' });

      const page = await visit(`${peer.url}/#/data/default`);
      await page.getByRole('link', { name: 'order:2' }).waitFor();
      await page.getByLabel('Tag', { exact: true }).fill('ann');
      await page.getByRole('link', { name: 'order:2' }).waitFor({ state: 'detached' });
      expect(await page.locator('td a').allTextContents()).toEqual(['order:1']);
      await page.getByRole('button', { name: 'Count keys' }).click();
      await page.locator('output', { hasText: '1 key' }).waitFor();
      await expectAccessible(page);

      await page.goto(`${peer.url}/#/data/cards/blocked`);
      await page.getByRole('button', { name: 'Count members' }).click();
      await page.locator('output', { hasText: '100 members' }).waitFor();
      await page.getByLabel('Member to find').fill('card99');
      await page.getByRole('button', { name: 'Find', exact: true }).click();
      await page.getByText('"card99" is a member.').waitFor();
      await expectAccessible(page);
    },
    SLOW_MS,
  );
});
