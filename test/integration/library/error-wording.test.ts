import { afterAll, beforeAll, describe, expect, test } from '@jest/globals';
import { connect } from '../../../src/client/connect.ts';
import type { Database } from '../../../src/index.ts';
import { PeerFixture } from '../../tools/peer-fixture.ts';

const fixture = new PeerFixture();
const databases = new Map<string, Database>();

beforeAll(async () => {
  const peer = await fixture.openWith({ port: 0, storage: 'memory' });
  databases.set('embedded', peer).set('remote', fixture.track(await connect(peer.url)));
});
afterAll(() => fixture.close());

const WRONG = { row: 1 } as never;
const createList = (length: number): string[] => Array.from({ length }, (_, i) => `t${i}`);

describe.each(['embedded', 'remote'])('an error of the %s database', (kind) => {
  const call = (use: (db: Database) => Promise<unknown>) => use(databases.get(kind) as Database);

  test.each<[string, (db: Database) => Promise<unknown>]>([
    ['set', (db) => db.set('k', 1, WRONG)],
    ['entry', (db) => db.entry('k', WRONG)],
    ['entries', (db) => db.entries(WRONG).next()],
    ['siblings', (db) => db.siblings('k', WRONG)],
    ['getOrSet', (db) => db.getOrSet('k', () => 1, WRONG)],
    ['changes', (db) => db.changes(WRONG).next()],
    ['commit', (db) => db.atomic().set('k', 1).commit(WRONG)],
    ['request', (db) => db.locks.request('job', WRONG, () => 1)],
  ])('names %s, and only options of the library', async (method, use) => {
    await expect(call(use)).rejects.toMatchObject({
      message: expect.stringMatching(new RegExp(`^expected ${method}\\(.*unknown option "row"`)),
      hint: expect.stringMatching(/^valid options: (?!.*\b(raw|lease|restores|purpose|siblings|id)\b)/),
    });
  });

  test.each<[string, (db: Database) => Promise<unknown>]>([
    ['not 1001 items', (db) => db.set('k', 1, { tags: createList(1001) })],
    ['item 1 is a string of 300 characters', (db) => db.set('k', 1, { tags: ['a', 'x'.repeat(300)] })],
    ['not a string of 300 characters', (db) => db.set('k', 1, { idempotencyKey: 'x'.repeat(300) })],
    ['not 30000', (db) => db.getMany(createList(30_000))],
  ])('gives the size that is too large: %s', async (text, use) => {
    await expect(call(use)).rejects.toThrow(text);
  });
});
