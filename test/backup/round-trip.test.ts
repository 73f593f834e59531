import { expect, test } from '@jest/globals';
import { readBackup, verifyBackup } from '../../src/backup/format/read-backup.js';
import { Peer } from '../../src/index.js';
import { streamBytes, takeBackup } from '../tools/backup.js';

test('a backup contains the stored entries of a peer', async () => {
  const peer = await Peer.open({ port: 0, storage: 'memory', log: { level: 'fatal' } });
  try {
    await peer.set('city', 'Lyon', { tags: ['france'] });
    await peer.set('gone', 1);
    await peer.delete('gone');
    const bytes = await takeBackup(peer);
    const { buckets } = await verifyBackup(streamBytes(bytes));
    expect(buckets).toMatchObject({ default: { policy: 'lww', keys: 1 } });
    const { chunks } = await readBackup(streamBytes(bytes));
    for await (const { cells } of chunks) expect(cells[0]?.[0]?.value).toBe('"Lyon"');
  } finally {
    await peer.close();
  }
});
