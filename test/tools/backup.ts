import { Buffer } from 'node:buffer';
import { Readable } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import type { BackupOptions, Peer } from '../../src/index.js';

/** Returns the bytes of a backup of `peer`. */
export const takeBackup = (peer: Peer, options?: BackupOptions): Promise<Buffer> =>
  buffer(peer.backup(options));

/** Returns a stream of these bytes, as `readBackup` and `verifyBackup` take it. */
export const streamBytes = (bytes: Uint8Array | string): AsyncIterable<Uint8Array> =>
  Readable.from([Buffer.from(bytes)]);
