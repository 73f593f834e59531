import { expect, test } from '@jest/globals';
import { once } from 'node:events';
import { createServer } from 'node:https';
import { PeerFixture, SECURE } from '../../../tools/peer-fixture.js';
import { findFreePorts } from '../../../tools/ports.js';
import { expectAccessible, inBrowser } from './visit.js';

inBrowser('the console of a secure peer', (visit) => {
  test('requires a token, and does not share its login with another origin on the host, even an allowed one', async () => {
    const peers = new PeerFixture(SECURE);
    const [port] = await findFreePorts(1);
    const foreignUrl = `https://127.0.0.1:${port}`;
    const peer = await peers.open('shop', { allowedOrigins: [foreignUrl] });
    const tls = { key: peers.read(peer, 'key'), cert: peers.read(peer, 'certificate') };
    const server = createServer(tls, (_request, response) => response.end('elsewhere'));
    try {
      await once(server.listen(port, '127.0.0.1'), 'listening');
      const url = `https://127.0.0.1:${new URL(peer.url).port}`;
      const page = await visit(`${url}/#/network?peer=shop`, {
        ignoreHTTPSErrors: true,
        peers: [foreignUrl],
      });
      const heading = (name: string): Promise<void> => page.getByRole('heading', { name }).waitFor();
      const logIn = async (grant: string): Promise<void> => {
        const { token } = await peer.createToken('me', { grants: [grant] });
        await page.getByLabel('Token').fill(token);
        await page.keyboard.press('Enter');
      };
      await heading('Log in to Rumeur');
      await expectAccessible(page);
      await logIn('read default:a*');
      await heading('This token cannot access the console');
      await logIn('read *:*');
      const { fingerprint } = await peer.status();
      await page.getByText(String(fingerprint)).waitFor();
      expect(await page.context().cookies()).toMatchObject([
        { httpOnly: true, secure: true, sameSite: 'Strict' },
      ]);
      const cookies = await page.context().cookies();
      const storage = await page.evaluate('({ ...localStorage })');
      expect(JSON.stringify(cookies)).not.toContain('rumeur_');
      expect(JSON.stringify(storage)).not.toContain('rumeur_');

      await page.goto(foreignUrl);
      const response = await page.evaluate(`new Promise((resolve) => {
        const socket = new WebSocket('${url.replace('http', 'ws')}/socket.io/?EIO=4&transport=websocket');
        socket.onmessage = ({ data }) => data[0] === '0' ? socket.send('40') : resolve(data);
      })`);
      expect(response).toContain('UNAUTHENTICATED');

      await page.goto(url);
      await page.getByRole('button', { name: 'Log out' }).click();
      await heading('Log in to Rumeur');
      expect(await page.context().cookies()).toEqual([]);
      await page.close();

      const permissivePeer = await peers.open('permissive', { security: { mode: 'permissive' } });
      const insecure = await visit(permissivePeer.url);
      await insecure.getByText('This peer is insecure').waitFor();
      await insecure.evaluate('location.hash = "#/login"');
      await insecure.getByLabel('Token').waitFor();
      await insecure.close();
    } finally {
      await peers.close();
      server.close().closeAllConnections();
    }
  }, 60_000);
});
