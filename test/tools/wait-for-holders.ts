import type { Peer } from '../../src/index.ts';
import { eventually } from './eventually.ts';

/** Waits until `peer` sees exactly the expected holders, by name or by count, serve each shard. */
export const waitForHolders = (
  peer: Peer,
  bucket: string,
  expected: readonly string[] | number,
): Promise<unknown> =>
  eventually(`${peer.name} knows the holders of ${bucket}`, async () => {
    const details = await peer.showBucket(bucket).catch(() => undefined);
    if (!details) return false;
    return details.placement.every(({ holders }) => {
      if (holders.some(({ state }) => state !== 'serving')) return false;
      if (typeof expected !== 'number') return holders.map(({ name }) => name).join() === expected.join();
      // The creator of a bucket serves it until the handover, even if it is not assigned a copy.
      return holders.length === expected && holders.every(({ assigned }) => assigned);
    });
  });
