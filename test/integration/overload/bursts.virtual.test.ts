import { afterEach, describe, expect, test } from '@jest/globals';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { Readable } from 'node:stream';
import { connect } from '../../../src/client/connect.ts';
import { type Database, openShared } from '../../../src/index.ts';
import { closeAfterEach } from '../../tools/close-after-each.ts';
import { PeerFixture } from '../../tools/peer-fixture.ts';
import { isLong } from '../../tools/long.ts';
import { Proxy } from '../../tools/proxy.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

/** More than `limits.pendingWrites`. */
const CALLS = isLong ? 100_000 : 12_000;
const timeoutMs = 120_000;

const track = closeAfterEach();
const peers = new PeerFixture({ log: { level: 'fatal' } });
afterEach(() => peers.close());
const startPeer = () => peers.open('a');

const INTERFACES: Record<string, () => Promise<Database>> = {
  embedded: startPeer,
  remote: async () => connect((await startPeer()).url, { timeoutMs }),
  cluster: async () => connect({ endpoints: [(await startPeer()).url], timeoutMs }),
  shared: () =>
    openShared({ port: 0, dataDir: join(peers.folder, 'a'), log: { level: 'fatal' } }, { timeoutMs }),
};

const repeatAtOnce = <T>(length: number, call: (index: number) => Promise<T>): Promise<T[]> =>
  Promise.all(Array.from({ length }, (_, index) => call(index)));

describe.each(Object.entries(INTERFACES))('the %s database', (_name, open) => {
  test(
    'completes a burst of writes, and one of large reads',
    async () => {
      const db = track(await open());
      await repeatAtOnce(CALLS, (index) => db.set(`key${index}`, index));
      expect(await db.get(`key${CALLS - 1}`)).toBe(CALLS - 1);
      const page = 'x'.repeat(50_000);
      await db.set('page', page);
      const pages = await repeatAtOnce(600, () => db.get('page'));
      expect(pages.every((value) => value === page)).toBe(true);
    },
    timeoutMs,
  );
});

test.each([
  ['plain', (url: string) => connect(url, { timeoutMs })],
  ['cluster', (url: string) => connect({ endpoints: [url], discover: false, timeoutMs })],
])(
  'a %s client keeps its connection when many large reads end their wait together',
  async (_name, open) => {
    const peer = await peers.open('a', { buckets: { pages: { policy: 'leader', voters: 1 } } });
    const proxy = track(await Proxy.to(peer.port));
    const pages = track(await open(`127.0.0.1:${proxy.port}`)).bucket<string>('pages');
    await pages.set('page', 'x'.repeat(200_000));
    proxy.bytesPerSecond = 30_000_000;
    await repeatAtOnce(600, () => pages.get('page', { consistency: 'linearizable' }));
    expect(proxy.connections).toBe(1);
  },
  timeoutMs,
);

test('an embedded peer stores the calls that still wait when it closes', async () => {
  const peer = await peers.open('a', { limits: { pendingWrites: 40 } });
  const writes = repeatAtOnce(100, (index) => peer.set(`key${index}`, index));
  await Promise.all([writes, peer.close()]);
  const reopened = await startPeer();
  expect(await reopened.get('key99')).toBe(99);
});

test('a process of openShared is not held to the watches of one client', async () => {
  const dataDir = join(peers.folder, 'a');
  const db = track(
    await openShared({ port: 0, dataDir, log: { level: 'fatal' }, limits: { watchesPerClient: 1 } }),
  );
  await expect(repeatAtOnce(3, (index) => db.subscribe(`room${index}`).ready)).resolves.toHaveLength(3);
});

describe('a burst of messages that exceeds the buffer of a subscriber', () => {
  const COUNT = 600;
  const filler = 'x'.repeat(100_000);
  const publishAll = (db: Database) => repeatAtOnce(COUNT, (index) => db.publish('news', [index, filler]));

  async function* subscribeOverHttp(response: Response): AsyncIterable<unknown> {
    const body = Readable.fromWeb(response.body as never);
    try {
      for await (const line of createInterface(body)) {
        if (line !== '') yield JSON.parse(line);
      }
    } finally {
      body.destroy();
    }
  }

  const SUBSCRIBERS: Record<string, (url: string) => Promise<AsyncIterable<unknown>>> = {
    remote: async (url) => {
      const news = track(await connect(url)).subscribe('news');
      await news.ready;
      return news;
    },
    HTTP: async (url) => subscribeOverHttp(await fetch(`${url}/topics/news`)),
  };

  async function countInOrder(events: AsyncIterable<unknown>): Promise<number> {
    let count = 0;
    for await (const event of events) {
      expect(event).toHaveProperty('message.0', count);
      count++;
      if (count === COUNT) break;
    }
    return count;
  }

  test.each(Object.entries(SUBSCRIBERS))('reaches a healthy %s subscriber', async (_name, subscribe) => {
    const peer = await startPeer();
    const events = await subscribe(peer.url);
    const [count] = await Promise.all([countInOrder(events), publishAll(peer)]);
    expect(count).toBe(COUNT);
  });

  test('does not wait long for a frozen subscriber, which gets an error', async () => {
    const peer = await startPeer();
    const proxy = track(await Proxy.to(peer.port));
    const news = track(await connect(`localhost:${proxy.port}`)).subscribe('news');
    await news.ready;
    proxy.hold('back');
    await publishAll(peer);
    proxy.heal();
    await expect(countInOrder(news)).rejects.toMatchObject({ code: 'WATCH_OVERFLOW' });
  });
});
