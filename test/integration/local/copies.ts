/** Gives a test file one peer, and each of its tests a user whose local copies close after it. */
import { afterAll, afterEach, beforeAll, beforeEach } from '@jest/globals';
import { randomUUID } from 'node:crypto';
import { type Database, type Peer, RumeurError } from '../../../src/index.ts';
import { type LocalBucket, type LocalOptions, openLocal, type Resolve } from '../../../src/local/index.ts';
import { PeerFixture } from '../../tools/peer-fixture.ts';
import './fake-browser.ts';
import { synced } from './wait-for.ts';

type Changes = readonly { readonly key: string; readonly ifVersion: unknown; readonly deleted?: true }[];
export type SendBatch = (changes: Changes, send: () => Promise<unknown>) => Promise<unknown>;

export const BUCKET = { bucket: 'todos' };
export const fixture = new PeerFixture();
const opened: LocalBucket[] = [];
export let peer: Peer;
let user: string;

beforeAll(async () => {
  peer = await fixture.open('peer', { buckets: { todos: { policy: 'leader', voters: 1 } } });
  await peer.whenReady();
});
afterAll(() => fixture.close());
beforeEach(() => {
  user = randomUUID();
});
afterEach(() => Promise.all(opened.splice(0).map((local) => local.close())));

export const toKey = (name: string): string => `${user}/${name}`;
export const read = (name: string): Promise<unknown> => peer.get(toKey(name), BUCKET);
const sendUnchanged: SendBatch = (_, send) => send();
export const addCounts: Resolve = ({ base, mine, theirs }) => Number(theirs) + Number(mine) - Number(base);

export async function open(
  options: Partial<LocalOptions> = {},
  sendBatch = sendUnchanged,
): Promise<LocalBucket> {
  const connect = (): Promise<Database> => {
    const db = peer.session();
    const batch = (changes: Changes, batchOptions: object): Promise<unknown> =>
      sendBatch(changes, () => db.batch(changes as never, batchOptions));
    return Promise.resolve({ ...db, batch } as Database);
  };
  const local = await openLocal({ name: user, prefix: toKey(''), connect, ...BUCKET, ...options });
  opened.push(local);
  return local;
}

export const openOffline = (options: Partial<LocalOptions> = {}): Promise<LocalBucket> =>
  open({ ...options, connect: () => Promise.reject(new RumeurError('PEER_UNREACHABLE', 'offline')) });

/** Stores these values at the peer and on the device, and returns the device without a network. */
export async function goOfflineWith(values: Record<string, number | object>): Promise<LocalBucket> {
  for (const [name, value] of Object.entries(values)) await peer.set(toKey(name), value, BUCKET);
  const local = await synced(await open());
  await local.close();
  return openOffline();
}

export const getDatabaseName = (): string => `rumeur ${JSON.stringify([user, 'todos', toKey('')])}`;

/** Returns the code and the first key of each rejected write. */
export const listRejected = (local: LocalBucket): string[] =>
  local.getSnapshot().rejected.map(({ code, changes }) => `${code} ${changes[0]?.key.split('/')[1]}`);
