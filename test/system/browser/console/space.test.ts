import { afterAll, test } from '@jest/globals';
import { PeerFixture } from '../../../tools/peer-fixture.ts';
import { expectAccessible, inBrowser } from './visit.ts';

const LONG_PREFIX = `${'long'.repeat(24)}:`;
const fixture = new PeerFixture();
afterAll(() => fixture.close());

inBrowser('the space usage', (visit) => {
  test('leads from all buckets to a prefix and its largest key', async () => {
    const peer = await fixture.open('one', { buckets: { carts: {} } });
    await peer.set('a', 10);
    await peer.set(`${LONG_PREFIX}1`, 10, { bucket: 'carts' });
    const page = await visit(`${peer.url}/#/data`);
    await page.getByRole('link', { name: 'Space usage' }).click();
    await page.getByText('103 B in 2 keys').waitFor();
    await expectAccessible(page);

    await page.getByRole('link', { name: LONG_PREFIX, exact: true }).click();
    await page.getByText('100 B in 1 key with the prefix').waitFor();
    await peer.set(`${LONG_PREFIX}2`, 100, { bucket: 'carts' });
    await page.getByRole('button', { name: 'Measure again' }).click();
    await page.getByRole('link', { name: `${LONG_PREFIX}2` }).click();
    await page.getByRole('heading', { name: `${LONG_PREFIX}2` }).waitFor();
  }, 90_000);
});
