import type { BucketName } from '../src/model/base/ids.ts';
import { filterVisible } from '../src/model/ttl.ts';
import type { SimPeer } from './sim-peer.ts';

/**
 * A time far in the future, in milliseconds since 1970. Values with an earlier expiry time may expire during
 * a simulation. Values with a later expiry time never do.
 */
export const YEAR_2100 = 4.1e12;

/** Serializes the state that must be equal on all replicas with the same version vector. */
export function dumpState(peer: SimPeer, name: BucketName): string {
  const { vector, stateHash } = peer.getBucket(name);
  const cells = [...peer.view.cells(name, {})];
  // Skip values that may have expired, because peers garbage-collect them at different times.
  const entries = cells.flatMap((cell) => filterVisible(cell, () => YEAR_2100));
  const rows = entries.map(({ key, writerId, seq, value }) => `${key}=${String(value)}@${writerId}.${seq}`);
  return `${vector.toText()} ${stateHash.toText()} ${rows.join(' ')}`;
}
