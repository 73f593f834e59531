import type { Database, Peer } from '../../../src/index.ts';
import { eventually } from '../../tools/eventually.ts';
import { record } from './peer-pair.ts';

export const nameBuckets = (count: number): string[] => Array.from({ length: count }, (_, i) => `b${i}`);
export const declare = (names: string[]) => Object.fromEntries(names.map((name) => [name, {}]));

/** Writes the key `k` in each bucket, and returns the token of that session. */
export const writeToAll = (peer: Peer, names: string[]): Promise<string> =>
  record(peer, (db) => Promise.all(names.map((bucket) => db.set('k', 1, { bucket }))));

/** Reads the key `k` from each bucket, in the session of the token. */
export function readAll(db: Database, token: string, names: string[]): Promise<unknown[]> {
  const session = db.session(token);
  return Promise.all(names.map((bucket) => session.get('k', { bucket })));
}

export async function waitForWrites(peer: Peer, names: string[]): Promise<void> {
  for (const bucket of names) await eventually('the write has arrived', () => peer.has('k', { bucket }));
}
