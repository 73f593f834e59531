import { assert } from '../model/base/assert.js';
import { isId, type OriginId, type PeerId } from '../model/base/ids.js';
import type { Found } from './log/replay.js';
import type { Provenance } from './store.js';

export function provenanceOf({ ids, isCopy, isUntouched }: Found): Provenance {
  if (ids === undefined) return 'new';
  if (isCopy) return 'copied';
  return isUntouched ? 'untouched' : 'unclean';
}

/** The ids under which a store goes on. @param newId makes random ones */
export function idsFor(found: Found, newId: () => string): { peer: PeerId; origin: OriginId } {
  const fresh = (): string => {
    const id = newId();
    assert(isId(id), 'ids are 21 characters of nanoid');
    return id;
  };
  const own = found.isCopy ? undefined : found.ids;
  return {
    peer: own?.peer ?? (fresh() as PeerId),
    origin: (found.isUntouched ? own?.origin : undefined) ?? (fresh() as OriginId),
  };
}
