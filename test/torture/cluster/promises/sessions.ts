/** A session continues at the peers that have the writes that it has made or read, and at no others. */
import assert from 'node:assert/strict';
import type { Database } from '../../../../src/index.ts';
import {
  assertRefused,
  assertSoon,
  checkAtEachSite,
  type FaultCheck,
  type Site,
  type Split,
} from './split.ts';

type Store = Pick<Database, 'get' | 'getMany' | 'entries' | 'set' | 'delete'>;
type Call = (store: Store, key: string) => Promise<unknown>;

interface Observation {
  /** Changes the key outside the session. */
  readonly outside?: Call;
  readonly inside: Call;
  readonly value: string | undefined;
}

const set: Call = (store, key) => store.set(key, 'new');
const remove: Call = (store, key) => store.delete(key);
const get: Call = (store, key) => store.get(key);

const OBSERVATIONS: Record<string, Observation> = {
  set: { inside: set, value: 'new' },
  delete: { inside: remove, value: undefined },
  get: { outside: set, inside: get, value: 'new' },
  absence: { outside: remove, inside: get, value: undefined },
  getMany: { outside: set, inside: (store, key) => store.getMany([key]), value: 'new' },
  scan: { outside: set, inside: (store, prefix) => store.entries({ prefix }).toArray(), value: 'new' },
};

async function checkSession(
  split: Split,
  name: string,
  { outside, inside, value }: Observation,
): Promise<FaultCheck> {
  const getKey = ({ peer }: Site): string => `${split.prefix}session/${name}/${peer.name}`;
  for (const site of split.running) {
    await site.db.set(getKey(site), 'old');
    for (const { db } of split.running) await assertSoon(() => db.get(getKey(site)), 'old');
  }
  async function test(site: Site): Promise<void> {
    const key = getKey(site);
    await outside?.(site.db.session(), key);
    const session = site.db.session();
    await inside(session, key);
    const reads = split.running.map(async ({ db, peer }) => {
      const read = db.session(session.sessionToken()).get(key);
      if (site.group.includes(peer.name)) assert.equal(await read, value);
      else await assertRefused(read, 'SESSION_BEHIND');
    });
    await Promise.all(reads);
  }
  return { atOnce: () => checkAtEachSite(split, `a session remembers its ${name}`, test) };
}

export const checkSessions = (split: Split): Promise<FaultCheck[]> =>
  Promise.all(
    Object.entries(OBSERVATIONS).map(([name, observation]) => checkSession(split, name, observation)),
  );
