import { afterEach, test } from '@jest/globals';
import { PeerFixture } from '../../../tools/peer-fixture.ts';
import { publishStatus } from '../../../integration/connectors/surface/publish-status.ts';
import { expectAccessible, inBrowser } from './visit.ts';

const fixture = new PeerFixture();
afterEach(() => fixture.close());

inBrowser('the network page', (visit) => {
  test('lists the connectors, and reports one that fails', async () => {
    const peer = await fixture.openWith({ name: 'here', storage: 'memory' });
    try {
      const lastError = { code: 'TARGET_FAILED', message: 'connection refused', at: Date.now() } as const;
      // A future time keeps the status from counting as stopped on a slow machine.
      await publishStatus(peer, {
        name: 'orders',
        state: 'retrying',
        lastError,
        updatedAt: Date.now() + 90_000,
      });
      const page = await visit(`${peer.url}/#/network`);
      await page.getByRole('heading', { name: 'Connector orders is retrying' }).waitFor();
      await page.getByRole('cell', { name: 'postgres' }).waitFor();
      await expectAccessible(page);
    } finally {
      await peer.close();
    }
  }, 90_000);
});
