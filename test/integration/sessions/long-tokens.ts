import type { Peer } from '../../../src/index.js';
import { eventually } from '../../tools/eventually.js';
import { hasCoarseWriters, record } from './peer-pair.js';

/** Long names make a token exceed its limits with few buckets. */
export const nameBuckets = (count: number): string[] =>
  Array.from({ length: count }, (_, i) => `b${i}-`.padEnd(40, 'x'));
export const declare = (names: string[]) => Object.fromEntries(names.map((name) => [name, {}]));

export const writeToAll = (peer: Peer, names: string[]): Promise<string> =>
  record(peer, (db) => Promise.all(names.map((bucket) => db.set('k', 1, { bucket }))));

/** Reads from the first of the buckets, in the session of the token. */
export const read = (peer: Peer, token: string, names: string[]): Promise<unknown> =>
  peer.session(token).get('k', { bucket: names[0] });

/** Writes to all buckets, and returns the session token once the member has pruned them from it. */
export async function writeAndPrune(member: Peer, names: string[]): Promise<string> {
  const exact = await writeToAll(member, names);
  let token = exact;
  await eventually('the token is pruned', async () => {
    const session = member.session(exact);
    await session.set('other', 1);
    token = session.sessionToken();
    return !hasCoarseWriters(token) && names.every((name) => !token.includes(name));
  });
  return token;
}
