/** Which calls and streams of the cluster client wait for each other. The tests control the replies. */
import { expect, test } from '@jest/globals';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { CallGuard } from '../../../../src/client/call-guard.ts';
import { Lifetime } from '../../../../src/client/lifetime.ts';
import { ClusterInvoker } from '../../../../src/client/cluster/cluster-invoker.ts';
import type { EndpointPool } from '../../../../src/client/cluster/endpoint-pool.ts';
import { createDatabase } from '../../../../src/client/create-database.ts';
import { EphemeralKeys } from '../../../../src/client/ephemeral-keys.ts';
import type { StreamItem } from '../../../../src/contract/invoker.ts';
import { RumeurError } from '../../../../src/model/base/errors.ts';
import type { StreamReceiver } from '../../../../src/client/remote-streams.ts';
import type { RemoteRequest } from '../../../../src/client/sessions/plain-session.ts';

const LOST = new RumeurError('PEER_UNREACHABLE', 'lost the connection');

interface OpenedStream {
  /** The options and the header of the request. */
  readonly fields: object;
  readonly receiver: StreamReceiver;
  readonly push: (item: StreamItem) => void;
}

/** Returns a client whose only endpoint records its requests, and replies when `finish` is called. */
function openClient() {
  const sent: string[] = [];
  const streams: OpenedStream[] = [];
  let reply = (): void => undefined;
  const replied = new Promise((resolve) => {
    reply = () => resolve({ value: {} });
  });
  const endpoint = {
    reserveExpiry: () => 0,
    send({ name, args }: RemoteRequest<'set'>) {
      sent.push([name, ...args].join(' '));
      return replied;
    },
    openStream: ({ options, header }: RemoteRequest<'watch'>, receiver: StreamReceiver) =>
      new Promise<void>((resolve) => {
        let hasStarted = false;
        const push = (item: StreamItem): void => {
          if (hasStarted) receiver.onItem(item);
          else receiver.onStart('url', item['cursor'] as string);
          hasStarted = true;
          resolve();
        };
        streams.push({ fields: { ...(options as object), ...header }, receiver, push });
      }),
  };
  const limits = { valueBytes: 1e3, valueDepth: 8, messageBytes: 1e6 };
  const pool = { limits, pinnedListeners: new Set(), select: () => endpoint, close: () => undefined };
  const invoker = new EphemeralKeys(
    new ClusterInvoker(pool as unknown as EndpointPool, { timeoutMs: 60_000 }),
  );
  const db = createDatabase(new CallGuard(invoker, new Lifetime()));
  const finish = async (calls: Promise<unknown>[] = []): Promise<void> => {
    reply();
    for (const { push } of streams) push({ cursor: 'last' });
    await Promise.all(calls);
    await db.close();
  };
  return { db, sent, streams, finish };
}

async function deliver(stream: OpenedStream | undefined, ...items: (StreamItem | RumeurError)[]) {
  for (const item of items) {
    if (item instanceof RumeurError) stream?.receiver.onError(item);
    else stream?.push(item);
    await nextTurn();
  }
}

test('a call waits for the calls of its own session, but not for those of another', async () => {
  const { db, sent, finish } = openClient();
  const behind = db.session();
  const calls = [behind.set('k', 1), behind.set('k', 2), db.session().set('k', 3), db.get('k')];
  await nextTurn();
  expect(sent).toEqual(['set k 1', 'set k 3', 'get k']);
  await finish(calls);
});

test('the writes of an ephemeral key keep their order across sessions', async () => {
  const { db, sent, finish } = openClient();
  const calls = [db.set('k', 1, { ephemeral: true }), db.session().delete('k'), db.get('k')];
  await nextTurn();
  expect(sent).toEqual(['set k 1']);
  await finish(calls);
});

test('a starting subscription delays writes and messages, but neither reads nor locks', async () => {
  const { db, sent, finish } = openClient();
  db.subscribe('*');
  const calls = [db.set('a', 1), db.publish('topic', 1), db.get('b'), db.locks.forceUnlock('job')];
  await nextTurn();
  expect(sent).toEqual(['get b', 'forceUnlock job']);
  await finish(calls);
});

test('a starting watch delays only the writes to its own bucket', async () => {
  const { db, sent, finish } = openClient();
  db.watch();
  const calls = [db.set('a', 1), db.bucket('other').set('b', 1), db.publish('topic', 1)];
  await nextTurn();
  expect(sent).toEqual(['set b 1', 'publish topic 1']);
  await finish(calls);
});

test('a resuming watch delays no write, and waits for its cursor instead of its session', async () => {
  const { db, sent, streams, finish } = openClient();
  db.watch();
  await deliver(streams[0], { cursor: 'first' }, LOST);
  const write = db.set('k', 1);
  await nextTurn();
  expect(sent).toEqual(['set k 1']);
  expect(streams.map(({ fields }) => fields)).toEqual([{}, { since: 'first', session: 'new' }]);
  await finish([write]);
});

test('a resuming feed depends on its session until it has been up to date', async () => {
  const { db, streams, finish } = openClient();
  db.changes({ since: 'old' });
  await deliver(streams[0], { cursor: 'old' }, LOST);
  await deliver(streams[1], { cursor: 'old' }, { upToDate: true, cursor: 'current' }, LOST);
  expect(streams.slice(1).map(({ fields }) => fields)).toEqual([
    { since: 'old' },
    { since: 'current', session: 'new' },
  ]);
  await finish();
});

test('a feed withholds a page that a failover has cut short, because it may end inside a batch', async () => {
  const { db, streams, finish } = openClient();
  const feed = db.changes({ since: 'old' });
  await deliver(streams[0], { cursor: 'old' }, { key: 'half of a batch', deleted: true }, LOST);
  await deliver(streams[1], { cursor: 'old' }, { key: 'newer', deleted: true, cursor: 'next' });
  expect((await feed.next()).value).toMatchObject({ key: 'newer' });
  await finish();
});
