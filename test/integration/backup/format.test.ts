import { describe, expect, test } from '@jest/globals';
import { readFileSync } from 'node:fs';
import { verifyBackup } from '../../../src/backup/format/read-backup.ts';
import { streamBytes, takeBackup } from '../../tools/backup.ts';
import { PeerFixture } from '../../tools/peer-fixture.ts';
import { openSamplePeer, readCells } from './sample-data.ts';

async function backUpSamplePeer(): Promise<Uint8Array> {
  await using fixture = new PeerFixture();
  const peer = await openSamplePeer(fixture);
  return await takeBackup(peer);
}

describe.each([
  ['a new backup', backUpSamplePeer],
  // Never regenerate this file: every later build must read it.
  ['the golden backup of version 1', () => readFileSync(new URL('golden/v1.backup', import.meta.url))],
])('%s', (_name, load) => {
  test('has the policy and the exact entries of each bucket', async () => {
    const bytes = await load();
    const { header, buckets, bytes: size } = await verifyBackup(streamBytes(bytes));
    expect(size).toBe(bytes.length);
    expect(header).toMatchObject({ peer: { name: 'sample' }, unreachable: [], unconfirmed: [] });
    expect(header.sections).toEqual({});
    const seats = header.buckets.find(({ name }) => name === 'seats');
    expect(seats?.vector.count()).toBeGreaterThan(1);
    expect(buckets).toMatchObject({
      default: { policy: 'lww', keys: 3, entries: 5 },
      names: { policy: 'fww', keys: 1 },
      carts: { policy: 'siblings', keys: 1, entries: 2 },
      hits: { policy: 'counter', keys: 1 },
      groups: { policy: 'set', keys: 2 },
      seats: { policy: 'leader', keys: 1 },
    });
    const cells = await readCells(bytes);
    const getValues = (name: string): unknown => cells.get(name)?.map(({ value }) => value);
    expect(getValues('default/city')).toEqual(['"Lyon"']);
    const city = cells.get('default/city')?.[0];
    expect(city?.meta?.tags).toEqual(['france']);
    const touched = cells.get('default/session')?.at(-1);
    expect(touched?.meta?.expiresAt).toBeGreaterThan(header.createdAt + 3_600_000);
    const ephemeral = cells.get('default/online')?.[0];
    expect(ephemeral?.meta?.owner).toBeDefined();
    expect(getValues('carts/cart')).toEqual(['"tea"', '"milk"']);
    const sibling = cells.get('carts/cart')?.[0];
    expect(sibling?.context?.count()).toBe(1);
    // A set stores each member under its own key, after U+0000.
    expect(getValues('groups/admins\u0000bob')).toEqual(['true']);
    expect(getValues('seats/12')).toEqual(['"ada"']);
    // An internal key starts with U+0000.
    expect(cells.has('seats/\u0000leader')).toBe(true);
  });
});
