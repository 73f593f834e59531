import { afterEach, expect, test } from '@jest/globals';
import { eventually } from '../../../tools/eventually.ts';
import { findInFiles } from '../../../tools/find-in-files.ts';
import { PeerFixture } from '../../../tools/peer-fixture.ts';
import { expectAccessible, inBrowser } from './visit.ts';

const fixture = new PeerFixture();
afterEach(() => fixture.close());

inBrowser('the bucket forms', (visit) => {
  test('an edit keeps a key permanent under a default TTL, and the peer compacts its files', async () => {
    const peer = await fixture.open('here', { buckets: { default: { ttlMs: 60_000 } } });
    await peer.set('k', 'the former secret', { ttlMs: 'never' });
    const page = await visit(`${peer.url}/#/data/default/k`);
    await page.getByRole('textbox', { name: /value/i }).fill('edited');
    await page.getByRole('button', { name: 'Save' }).click();
    await eventually('the value is saved', async () => (await peer.get('k')) === 'edited');
    expect(await peer.entry('k')).not.toHaveProperty('expiresAt');

    await page.goto(`${peer.url}/#/`);
    await page.getByRole('button', { name: /^here/ }).click();
    await page.getByRole('button', { name: 'Compact…' }).click();
    await page.getByRole('button', { name: 'Compact', exact: true }).click();
    await page.getByText(/^Compacted: /).waitFor();
    await expectAccessible(page);
    expect(findInFiles(fixture.folder, 'the former secret')).toEqual([]);
  }, 30_000);

  test('create, update and delete a bucket', async () => {
    const peer = await fixture.openWith({ name: 'here', storage: 'memory' });
    try {
      const page = await visit(`${peer.url}/#/data`);
      await page.getByRole('link', { name: 'New bucket…' }).click();
      await page.getByLabel('Name').fill('likes');
      await page.getByRole('radio', { name: /^Counter counter Each key is a number/ }).check();
      await expectAccessible(page);
      await page.getByRole('button', { name: 'Create bucket' }).click();
      await page.getByRole('cell', { name: 'serving' }).waitFor();
      await expectAccessible(page);

      await page.getByLabel('Peers with any of these labels').fill('shop=lyon role=hq');
      await page.getByRole('button', { name: 'Update placement' }).click();
      await page.getByText('on peers with shop=lyon or role=hq').waitFor();
      expect(await peer.showBucket('likes')).toMatchObject({ policy: 'counter', revision: 2 });

      await page.getByLabel('Default TTL in seconds').fill('90');
      await page.getByRole('button', { name: 'Update default TTL' }).click();
      await eventually('the TTL is set', async () => (await peer.showBucket('likes')).ttlMs === 90_000);

      await page.getByRole('button', { name: 'Delete bucket…' }).click();
      const confirm = page.getByRole('button', { name: 'Delete on all peers' });
      expect(await confirm.isDisabled()).toBe(true);
      await page.getByLabel('Type likes to confirm').fill('likes');
      await page.keyboard.press('Enter');
      await page.getByRole('heading', { name: 'keys in default' }).waitFor();
      await expect(peer.showBucket('likes')).rejects.toMatchObject({ code: 'BUCKET_UNKNOWN' });
    } finally {
      await peer.close();
    }
  });
});
