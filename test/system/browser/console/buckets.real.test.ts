import { afterEach, expect, test } from '@jest/globals';
import { PeerFixture } from '../../../tools/peer-fixture.ts';
import { expectAccessible, inBrowser } from './visit.ts';

const fixture = new PeerFixture();
afterEach(() => fixture.close());

inBrowser('the bucket forms', (visit) => {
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

      await page.getByRole('button', { name: 'Delete bucket…' }).click();
      const confirm = page.getByRole('button', { name: 'Delete on all peers' });
      expect(await confirm.isDisabled()).toBe(true);
      await page.getByLabel('Type likes to confirm').fill('likes');
      await confirm.click();
      await page.getByRole('heading', { name: 'keys in default' }).waitFor();
      await expect(peer.showBucket('likes')).rejects.toMatchObject({ code: 'BUCKET_UNKNOWN' });
    } finally {
      await peer.close();
    }
  });
});
