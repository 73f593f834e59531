import { Buffer } from 'node:buffer';
import { Readable } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import type { BackupHeader } from '../../src/backup/format/header.ts';
import type { BackupOptions, Peer } from '../../src/index.ts';
import type { BucketName } from '../../src/model/base/ids.ts';
import { STAMP_ZERO } from '../../src/model/timestamp.ts';
import { VersionVector } from '../../src/model/vector/version-vector.ts';

/** Returns the bytes of a backup of `peer`. */
export const takeBackup = (peer: Peer, options?: BackupOptions): Promise<Buffer> =>
  buffer(peer.backup(options));

/** Returns a stream of these bytes, as `readBackup` and `verifyBackup` take it. */
export const streamBytes = (bytes: Uint8Array | string): AsyncIterable<Uint8Array> =>
  Readable.from([Buffer.from(bytes)]);

/** Returns the header of a backup with these empty buckets. */
export function createHeader(names: readonly string[] = [], fields?: Partial<BackupHeader>): BackupHeader {
  const id = 'i'.repeat(21);
  const buckets = names.map((name) => ({
    name: name as BucketName,
    policy: 'lww' as const,
    vector: new VersionVector(),
    gcWatermark: new VersionVector(),
    droppedUpTo: STAMP_ZERO,
    hash: '0'.repeat(32),
  }));
  const origin = { id, createdAt: 0, cluster: 'shop', peer: { id, name: 'office' } };
  return { ...origin, unreachable: [], unconfirmed: [], catalog: [], buckets, sections: {}, ...fields };
}
