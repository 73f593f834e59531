import { readBackup } from '../../../src/backup/format/read-backup.ts';
import type { Peer } from '../../../src/index.ts';
import type { Cell } from '../../../src/model/cell.ts';
import { streamBytes } from '../../tools/backup.ts';
import { findFreePorts } from '../../tools/ports.ts';
import type { PeerFixture } from '../../tools/peer-fixture.ts';

/** Opens a peer with a bucket of each policy, and with each kind of entry. `golden/v1.backup` has this data. */
export async function openSamplePeer(fixture: PeerFixture): Promise<Peer> {
  const [port = 0] = await findFreePorts(1);
  const peer = await fixture.openWith({
    port,
    name: 'sample',
    storage: 'memory',
    leader: { heartbeatMs: 10, electionTimeoutMs: 50 },
    buckets: {
      names: { policy: 'fww' },
      carts: { policy: 'siblings' },
      hits: { policy: 'counter' },
      groups: { policy: 'set' },
      seats: { policy: 'leader', voters: [port] },
    },
  });
  await peer.whenReady();
  await peer.set('city', 'Lyon', { tags: ['france'], idempotencyKey: 'once' });
  await peer.set('session', 'é', { ttlMs: 3_600_000 });
  await peer.touch('session', { ttlMs: 7_200_000 });
  await peer.set('online', true, { ephemeral: true });
  await peer.set('gone', 1);
  await peer.delete('gone');
  await peer.bucket('names').set('ada', 1);
  const carts = peer.bucket('carts');
  await carts.set('cart', 'empty');
  const { context } = await carts.siblings('cart');
  for (const item of ['tea', 'milk']) await carts.set('cart', item, { context });
  await peer.bucket('hits').incr('home', 5);
  await peer.bucket('groups').sadd('admins', ['ada', 'bob']);
  await peer.bucket('seats').set('12', 'ada');
  return peer;
}

/** Returns the entries in a backup by `bucket/key`. @throws if a key is split over several chunks */
export async function readCells(bytes: Uint8Array): Promise<Map<string, Cell>> {
  const all = new Map<string, Cell>();
  const backup = await readBackup(streamBytes(bytes));
  for await (const { bucket, cells } of backup.chunks) {
    for (const cell of cells) {
      const name = `${bucket.name}/${cell[0]?.key}`;
      if (all.has(name)) throw new Error(`${name} occurs twice`);
      all.set(name, cell);
    }
  }
  return all;
}
