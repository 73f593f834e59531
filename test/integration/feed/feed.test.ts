import { afterAll, beforeAll, describe, expect, test } from '@jest/globals';
import type { FeedItem, FeedOptions, Peer } from '../../../src/index.ts';
import { eventually } from '../../tools/eventually.ts';
import { PeerFixture } from '../../tools/peer-fixture.ts';

const fixture = new PeerFixture();
let one: Peer;
let two: Peer;
const buckets = {
  tags: { policy: 'set' },
  carts: { policy: 'siblings' },
  visits: { policy: 'counter' },
} as const;
beforeAll(async () => {
  const config = { storage: 'memory', buckets } as const;
  one = await fixture.openWith({ ...config, name: 'one' });
  two = await fixture.openWith({ ...config, name: 'two', peers: [one.url] });
  await eventually('the peers are linked', async () => (await two.status()).peers[0]?.state === 'connected');
});
afterAll(() => fixture.close());

/** Reads the feed until it is up to date. Returns the items and the last cursor. */
async function readUntilUpToDate(
  peer: Peer,
  options: FeedOptions,
): Promise<[items: FeedItem[], cursor: string]> {
  const items: FeedItem[] = [];
  for await (const item of peer.changes(options)) {
    if (item.upToDate) return [items, item.cursor];
    items.push(item);
  }
  throw new Error('the feed has ended');
}

/** Returns `true` for a delete, the new value, or an added or removed set member with its sign. */
function describeChange({ value, deleted, member, added }: FeedItem): unknown {
  if (deleted) return true;
  if (value !== undefined) return value;
  return added ? `+${member}` : `-${member}`;
}

const summarize = (items: readonly FeedItem[]): unknown[] =>
  items.map((item) => [item.key, describeChange(item)]);

describe('change feed', () => {
  test('starts with the existing data, and resumes on another peer without gaps or duplicates', async () => {
    await one.setMany([
      ['f/a', 1],
      ['f/b', 2],
      ['f/c', 3],
      ['other', 4],
    ]);
    await one.delete('f/c');
    await one.set('f/a', 10);
    const [first, since] = await readUntilUpToDate(one, { prefix: 'f/', since: 'start' });
    expect(summarize(first)).toEqual([
      ['f/b', 2],
      ['f/a', 10],
    ]);
    expect(since.length).toBeLessThan(150);
    await one.set('f/b', 20);
    await one.set('f/b', 21);
    // A peer that has only the first of these two writes would rightly report it.
    await eventually('peer two has the overwrite', async () => (await two.get('f/b')) === 21);
    await one.delete('f/a');
    await one.set('f/d', 4);
    const [next, later] = await readUntilUpToDate(two, { prefix: 'f/', since });
    // Writes that peer two had not yet received appear in the next read.
    const [rest, last] = await readUntilUpToDate(one, { prefix: 'f/', since: later });
    expect(summarize([...next, ...rest])).toEqual([
      ['f/b', 21],
      ['f/a', true],
      ['f/d', 4],
    ]);
    const [nothing, unchanged] = await readUntilUpToDate(two, { prefix: 'f/', since: last });
    expect(nothing).toEqual([]);
    expect(unchanged).toBe(last);
  });

  test('never goes back in time: a lagging peer returns nothing until it has caught up', async () => {
    const open = (name: string): Promise<Peer> => fixture.openWith({ name, storage: 'memory' });
    const [here, there] = await Promise.all([open('here'), open('there')]);
    try {
      const { timestamp } = await there.set('k', 'old');
      let newer = await here.set('k', 'new');
      while (newer.timestamp <= timestamp) newer = await here.set('k', 'new');
      const [, since] = await readUntilUpToDate(here, { since: 'start' });
      const next = readUntilUpToDate(there, { since });
      await there.set('k2', 'later');
      await there.addPeer(here.url);
      const [items] = await next;
      expect(summarize(items)).toEqual([['k2', 'later']]);
      expect(await there.get('k')).toBe('new');
    } finally {
      await Promise.all([here.close(), there.close()]);
    }
  });

  test('streams changes from any peer, and ends when the reader returns or the peer closes', async () => {
    const feed = two.changes({ prefix: 'live/' });
    expect((await feed.next()).value).toEqual({ upToDate: true, cursor: expect.any(String) });
    for (const [i, peer] of [one, two, one].entries()) {
      await peer.set('live/k', i);
      expect((await feed.next()).value).toMatchObject({
        key: 'live/k',
        value: i,
        cursor: expect.any(String),
      });
    }
    const waiting = feed.next();
    await feed.return();
    expect(await waiting).toEqual({ done: true, value: undefined });
    const third = await fixture.openWith({ storage: 'memory' });
    const open = third.changes({ since: 'start' });
    await open.next();
    const end = open.next();
    await third.close();
    expect((await end).done).toBe(true);
  });

  test('reports the current state of a key under every policy', async () => {
    const readFromStart = async (bucket: string): Promise<unknown[]> => {
      const [items] = await readUntilUpToDate(one, { bucket, since: 'start' });
      return summarize(items);
    };
    await one.sadd('t', ['x', 'y'], { bucket: 'tags' });
    await one.srem('t', ['x'], { bucket: 'tags' });
    expect(await readFromStart('tags')).toEqual([['t', '+y']]);
    await one.incr('v', 2, { bucket: 'visits' });
    await eventually(
      'peer two has the increment',
      async () => (await two.get('v', { bucket: 'visits' })) === 2,
    );
    await two.incr('v', 3, { bucket: 'visits' });
    await eventually(
      'peer one has the increment',
      async () => (await one.get('v', { bucket: 'visits' })) === 5,
    );
    expect(await readFromStart('visits')).toEqual([['v', 5]]);
    await one.set('c', 'milk', { bucket: 'carts' });
    expect(await readFromStart('carts')).toEqual([['c', 'milk']]);
  });

  test('returns many keys in pages, and stays correct when writes happen between pages', async () => {
    const changes = Array.from({ length: 5000 }, (_, i) => [`many/${i}`, i] as const);
    for (let i = 0; i < 5; i++) await one.setMany(changes.slice(i * 1000, i * 1000 + 1000));
    const state = new Map<string, unknown>();
    let items = 0;
    for await (const { key, value, upToDate } of one.changes({ prefix: 'many/', since: 'start' })) {
      if (upToDate) break;
      // Repeatedly overwrite the same few keys during the read.
      items++;
      if (items % 500 === 1) {
        const nearEnd = 4999 - (items % 7);
        await one.set(`many/${nearEnd}`, 'new');
      }
      state.set(key, value);
    }
    for (const [key, value] of state) {
      const stored = await one.get(key);
      expect({ key, value: stored }).toEqual({ key, value });
    }
    expect(state.size).toBe(5000);
  });

  test('reports a delete whose tombstone was garbage-collected, followed by later writes', async () => {
    const config = {
      name: 'p',
      dataDir: fixture.folder,
      gossip: { durableWatermarkIntervalMs: 100 },
    } as const;
    const peer = await fixture.openWith(config);
    try {
      await peer.setMany([
        ['a', 1],
        ['b', 2],
      ]);
      const [, since] = await readUntilUpToDate(peer, { since: 'start' });
      await peer.delete('a');
      await eventually(
        'the tombstone is collected',
        async () => (await peer.status()).buckets['default']?.tombstones === 0,
      );
      await peer.set('b', 3);
      const [items, later] = await readUntilUpToDate(peer, { since });
      expect(summarize(items)).toEqual([
        ['a', true],
        ['b', 3],
      ]);
      const [laterItems] = await readUntilUpToDate(peer, { since: later });
      expect(laterItems).toEqual([]);
      // A new peer never receives the garbage-collected tombstone, only the GC watermark. A reader that
      // starts from the beginning of the new peer's feed therefore sees no delete.
      const newcomer = await fixture.openWith({ storage: 'memory', peers: [peer.url] });
      const seen: unknown[] = [];
      try {
        for await (const { key, value } of newcomer.changes({ since: 'start' })) {
          if (key !== undefined) seen.push([key, value]);
          if (key === 'b') break;
        }
      } finally {
        await newcomer.close();
      }
      expect(seen).toEqual([['b', 3]]);
    } finally {
      await peer.close();
    }
  });

  test('rejects an invalid cursor or an unknown bucket', async () => {
    for (const since of ['', 'begin', 'AAAAAAAAAA', 'x'.repeat(2_000_000)]) {
      await expect(one.changes({ since }).next()).rejects.toMatchObject({ code: 'ARGUMENT_INVALID' });
    }
    await expect(one.changes({ bucket: 'none' }).next()).rejects.toMatchObject({ code: 'BUCKET_UNKNOWN' });
  });
});

describe('over HTTP', () => {
  /** Reads a response until the feed is up to date. */
  async function read(query: string, headers: Record<string, string> = {}): Promise<string> {
    const ending = new AbortController();
    const response = await fetch(`${one.url}/changes?${query}`, { headers, signal: ending.signal });
    if (!response.ok || !response.body) return `${response.status} ${await response.text()}`;
    let text = '';
    for await (const chunk of response.body) {
      text += Buffer.from(chunk).toString();
      const hasJsonMarker = text.includes('"upToDate"');
      const hasCompleteMarkerEvent = /event: up-to-date[^]*id: .+\n\n/.test(text);
      if (hasJsonMarker || hasCompleteMarkerEvent) break;
    }
    ending.abort();
    return text;
  }

  test('sends one change per line, even if a value contains line breaks', async () => {
    await fetch(`${one.url}/key/http%2Fa`, {
      method: 'PUT',
      headers: { 'content-type': 'application/json' },
      body: '{\n  "n": 1.10\n}',
    });
    const text = await read('prefix=http/&since=start');
    const lines = text.trim().split('\n');
    // Each line break of the value has become a space.
    expect(lines[0]).toMatch(
      /^\{"bucket":"default","key":"http\/a","value":\{ {3}"n": 1.10 \},"version":.*"cursor":/,
    );
    const { cursor } = JSON.parse(lines[1] ?? '') as { cursor: string };
    await one.delete('http/a');
    expect(await read(`prefix=http/&since=${cursor}`)).toMatch(
      /^\{[^\n]*"deleted":true[^\n]*\}\n\{"upToDate"/,
    );
    expect(await read('since=nothing')).toMatch(/^400 .*ARGUMENT_INVALID/);
    const entries = await fetch(`${one.url}/entries`, { headers: { accept: 'application/x-ndjson' } });
    const entriesText = await entries.text();
    for (const line of entriesText.trim().split('\n')) JSON.parse(line);
  });

  test('sends server-sent events, and resumes from Last-Event-ID', async () => {
    const accept = 'text/event-stream';
    await one.set('sse/a', 1);
    const first = await read('prefix=sse/&since=start', { accept });
    expect(first.split('\n\n')).toEqual([
      'event: reset\ndata: {}\nid: start',
      expect.stringMatching(/^data: \{.*"key":"sse\/a","value":1.*\}\nid: \S+$/),
      expect.stringMatching(/^event: up-to-date\ndata: \{\}\nid: \S+$/),
      '',
    ]);
    await one.set('sse/b', 2);
    // The response ends with the id of its last event.
    const id = /id: (\S+)\n\n$/.exec(first)?.[1] ?? '';
    const next = await read('prefix=sse/&since=start', { accept, 'last-event-id': id });
    expect(next.match(/"key":"[^"]*"/g)).toEqual(['"key":"sse/b"']);
  });
});
