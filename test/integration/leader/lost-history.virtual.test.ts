/** What each kind of reader sees after a lone peer has started from an old copy of its data directory. */
import { cpSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, describe, expect, jest, test } from '@jest/globals';
import { connect } from '../../../src/client/connect.ts';
import { runConnector, type Sink } from '../../../src/connectors/index.ts';
import type { ConfigInput, Database, Peer } from '../../../src/index.ts';
import { eventuallyPasses } from '../../tools/eventually.ts';
import { PeerFixture } from '../../tools/peer-fixture.ts';
import { findFreePorts } from '../../tools/ports.ts';
import { MemoryTarget } from '../connectors/memory-target.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

jest.setTimeout(60_000);
const fixture = new PeerFixture({
  buckets: { default: { policy: 'leader', voters: 1 } },
  leader: { heartbeatMs: 50, electionTimeoutMs: 200 },
});
afterEach(() => fixture.close());

let port = 0;
const open = (config: Partial<ConfigInput> = {}): Promise<Peer> => fixture.open('one', { port, ...config });

async function copyDirectory(from: string, to: string): Promise<void> {
  await fixture.closePeers();
  rmSync(join(fixture.folder, to), { recursive: true, force: true });
  cpSync(join(fixture.folder, from), join(fixture.folder, to), { recursive: true });
}

async function start(): Promise<Peer> {
  [port = 0] = await findFreePorts(1);
  const peer = await open();
  await peer.set('kept', 1);
  return peer;
}

async function backUp(): Promise<Peer> {
  await copyDirectory('one', 'backup');
  return open();
}

async function readCursor(db: Database, since: string): Promise<string> {
  for await (const item of db.changes({ since })) {
    if (item.upToDate) return item.cursor;
  }
  throw new Error('the feed has ended');
}

const getToken = (db: Database): Promise<number> =>
  db.locks.request('job', ({ fencingToken }) => fencingToken);

describe.each([undefined, 'restored'] as const)('with the answer %s', (ifCopied) => {
  async function restore(): Promise<Peer> {
    await copyDirectory('backup', 'one');
    const peer = await open({ ifCopied });
    if (ifCopied) await peer.recoverQuorum({ bucket: 'default', acceptDataLoss: true });
    return peer;
  }

  test('no version or token returns, and feeds, sessions, views and caches notice', async () => {
    const keptCursor = await readCursor(await start(), 'start');
    const before = await backUp();
    const client = fixture.track(await connect(before.url, { cache: [{ prefix: '' }] }));
    const view = client.view({ prefix: '' });
    const session = client.session();
    const lost = await session.set('kept', 2);
    await session.set('lost', 2);
    const token = await getToken(before);
    const lostCursor = await readCursor(before, keptCursor);
    await eventuallyPasses('the view has the writes', () => expect(view.get('lost')).toBe(2));
    expect(await client.get('lost')).toBe(2);

    const after = await restore();
    for (let i = 0; i < 8; i++) {
      expect((await after.set('new', i)).version).not.toBe(lost.version);
    }
    await expect(after.set('kept', 3, { ifVersion: lost.version })).rejects.toMatchObject({
      code: 'PRECONDITION_FAILED',
    });
    expect(await getToken(after)).toBeGreaterThan(token);
    await expect(readCursor(after, lostCursor)).rejects.toMatchObject({
      code: 'CURSOR_EXPIRED',
      details: { reason: 'rollback' },
    });
    expect(await readCursor(after, keptCursor)).not.toBe(keptCursor);
    await eventuallyPasses('the view reloads', () =>
      expect(view.getSnapshot()).toMatchObject({
        status: 'live',
        entries: [
          { key: 'kept', value: 1 },
          { key: 'new', value: 7 },
        ],
      }),
    );
    await eventuallyPasses('the cache forgets', async () => expect(await client.get('lost')).toBeUndefined());
    await expect(session.get('kept')).rejects.toMatchObject({ code: 'SESSION_INVALID' });
    expect(await session.get('kept', { consistency: 'stale' })).toBe(1);
  });

  test('connectors copy again, wherever their checkpoints are', async () => {
    const targets = [new MemoryTarget(), new MemoryTarget()] as const;
    const deliver = async (db: Database, content: object): Promise<void> => {
      const sinks: Sink[] = [
        targets[0].createSink(),
        { ...targets[1].createSink(), storesCheckpoint: false },
      ];
      const ending = new AbortController();
      const { signal } = ending;
      const runs = sinks.map((to, i) =>
        runConnector(db, `c${i}`, { from: { bucket: 'default' }, to }, { signal }),
      );
      try {
        for (const target of targets) {
          await eventuallyPasses('the target matches', () => expect(target.content).toEqual(content));
        }
      } finally {
        ending.abort();
        await Promise.all(runs);
      }
    };
    await deliver(await start(), { 'default/kept': 1 });
    const before = await backUp();
    await before.setMany([
      ['kept', 2],
      ['lost', 2],
    ]);
    await deliver(before, { 'default/kept': 2, 'default/lost': 2 });
    const after = await restore();
    if (ifCopied) await after.recoverQuorum({ bucket: 'connectors', acceptDataLoss: true });
    await deliver(after, { 'default/kept': 1 });
  });
});
