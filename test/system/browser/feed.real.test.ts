import { describe, expect, test } from '@jest/globals';
import { Cluster } from '../../tools/test-peer.ts';
import { findFreePorts } from '../../tools/ports.ts';
import { launchChromium } from './chromium.ts';

const script = `
  const changes = new EventSource('/changes?since=start');
  const state = new Map();
  changes.onmessage = ({ data }) => {
    const { key, value, deleted } = JSON.parse(data);
    deleted ? state.delete(key) : state.set(key, value);
  };
  changes.addEventListener('reset', () => state.clear());`;

describe('the feed in a browser', () => {
  test('resumes automatically after its peer crashes and restarts', async () => {
    const cluster = new Cluster();
    const [browser, [port = 0]] = await Promise.all([launchChromium(), findFreePorts(1)]);
    try {
      const peer = await cluster.start('one', { port });
      const other = await cluster.start('two', { port: 0, peers: [peer.url] });
      await other.connected(1);
      await peer.set('a', 1);
      const page = await browser.newPage();
      await page.goto(`${peer.url}/livez`);
      await page.addScriptTag({ content: script });
      const shows = (state: string): Promise<unknown> =>
        page.waitForFunction(`JSON.stringify([...state].sort()) === '${state}'`);
      await shows('[["a",1]]');
      await other.set('b', 2);
      await shows('[["a",1],["b",2]]');
      await peer.kill('SIGKILL');
      await other.call('delete', 'a');
      await other.set('c', 3);
      await peer.start();
      await shows('[["b",2],["c",3]]');
      expect(await page.evaluate('changes.readyState === EventSource.OPEN')).toBe(true);
    } finally {
      await browser.close();
      await cluster.stop();
    }
  });
});
