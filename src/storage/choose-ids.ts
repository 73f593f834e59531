// Separate from open-store.ts because the simulator uses it in the browser, without a file system.
import { assert } from '../model/base/errors.js';
import { isId, type WriterId, type PeerId } from '../model/base/ids.js';
import type { ReplayResult } from './log/replay.js';

export const COPY_WARNING =
  'the store is a copy, or was moved from another file system, so this is a new peer that cannot vote yet. ' +
  'To keep the former identity, start from the original data directory. ' +
  'To rejoin the cluster as a new peer, list a seed in "peers" or run addPeer';

/**
 * Chooses the peer id and writer id to use when a store is opened.
 * @param newId returns a random id
 */
export function chooseIds(found: ReplayResult, newId: () => string): { peer: PeerId; writerId: WriterId } {
  const fresh = (): string => {
    const id = newId();
    assert(isId(id), 'an id must be a 21-character nanoid');
    return id;
  };
  // The original of a copied store may still use both ids.
  if (!found.ids || found.isCopy) return { peer: fresh() as PeerId, writerId: fresh() as WriterId };
  const { peer, writerId } = found.ids;
  // The log may lack writes that other peers have received, and their versions must not be used again.
  if (!found.isUntouched) return { peer, writerId: fresh() as WriterId };
  return { peer, writerId };
}
