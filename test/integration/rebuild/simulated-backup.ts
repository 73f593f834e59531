import type { SimPeer } from '../../../simulator/sim-peer.ts';
import type { BackupBucket } from '../../../src/backup/format/header.ts';
import { sealEntry } from '../../../src/model/entry.ts';
import { consumeChunk, buildFinalBatch } from '../../../src/node/rebuild/restore-batches.ts';

/**
 * Copies the data of a peer.
 * @param letter the character from which the id of the backup is built
 * @returns a function that replaces the disk of any peer with the copy, and restarts that peer
 */
export function backUp(source: SimPeer, createdAt: number, letter = 'b'): (peer: SimPeer) => void {
  const chunks = [...source.replica.core.buckets.values()].map((state) => {
    const { name, policy, vector, gcWatermark, droppedUpTo } = state;
    const bucket: BackupBucket = {
      name,
      policy: policy.name,
      droppedUpTo,
      hash: '',
      vector: vector.clone(),
      gcWatermark: gcWatermark.clone(),
    };
    const cells = Array.from(source.view.cells(name, {}), (cell) => cell.map(sealEntry));
    return { bucket, cells };
  });
  const header = {
    id: letter.repeat(21),
    createdAt: Math.floor(createdAt),
    buckets: chunks.map(({ bucket }) => bucket),
  };
  return (peer) => {
    peer.wipe();
    peer.start();
    for (const chunk of chunks) peer.store.commit(consumeChunk(chunk));
    peer.store.commit(buildFinalBatch(header, letter));
    peer.leave();
    peer.start();
  };
}

export function restartEmpty(peer: SimPeer): void {
  peer.wipe();
  peer.start();
}
