import { expect, test } from '@jest/globals';
import { once } from 'node:events';
import { createServer } from 'node:https';
import { PeerFixture, SECURE } from '../../../tools/peer-fixture.ts';
import { findFreePorts } from '../../../tools/ports.ts';
import { Cluster } from '../../../tools/test-peer.ts';
import { expectAccessible, inBrowser } from './visit.ts';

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
      await page.getByText('You have no permission to write').waitFor();
      expect(await page.getByRole('button', { name: /^(Write|Compact)/ }).count()).toBe(0);
      await peer.set('k', { a: 1 });
      await page.goto(`${url}/#/data/default/k`);
      await page.getByText('You have no permission to change this key').waitFor();
      expect(await page.locator('main :is(button, a)', { hasText: /Save|Delete|field|New/ }).count()).toBe(0);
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
  });

  test('logs in once with the link of the command, and keeps its secret out of URLs and headers', async () => {
    const cluster = new Cluster();
    try {
      const [port = 0] = await findFreePorts(1);
      const peer = await cluster.start('host1', { port, security: { mode: 'required' } });
      const createLink = async (): Promise<string> => (await peer.cli('console')).stdout.trim();
      const link = await createLink();
      const [address = '', secret = ''] = link.split('#login=');
      const page = await visit(link);
      await page.getByRole('button', { name: 'Log out' }).waitFor();
      expect(page.url()).toBe(address);
      await page.goBack();
      expect(page.url()).toBe('about:blank');

      const other = await visit(address);
      await other.getByRole('heading', { name: 'Log in to Rumeur' }).waitFor();
      // The browser logs the status 401 of the used link as an error.
      other.removeAllListeners('console');
      const sent: Promise<unknown>[] = [];
      other.on('request', (request) => sent.push(request.allHeaders().then((all) => [request.url(), all])));
      await other.goto(link);
      await other.getByRole('alert').getByText('this login link was already used').waitFor();
      expect(other.url()).toBe(address);
      await expectAccessible(other);
      expect(sent).not.toHaveLength(0);
      expect(JSON.stringify(await Promise.all(sent))).not.toContain(secret);
      other.removeAllListeners('request');

      await other.goto(await createLink());
      await other.getByRole('navigation', { name: 'Pages' }).waitFor();
      await other.goto(link);
      await other.getByRole('link', { name: 'Continue with your earlier login' }).click();
      await other.getByRole('navigation', { name: 'Pages' }).waitFor();
    } finally {
      await cluster.stop();
    }
  });
});
