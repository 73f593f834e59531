import { RumeurError } from '../model/base/errors.js';
import type { Config } from '../config/config.js';

/** Data directories and ports of the peers that are open in this process. */
const OPEN_RESOURCES = new Set<string>();

/**
 * Notes that a peer is open here: of a second one its author should hear just that, and not of a lock or a port.
 * @returns forgets it. @throws RumeurError `IN_USE`
 */
export function registerInstance({ storage, dataDir, port }: Config): () => void {
  const places = [...(storage === 'memory' ? [] : [dataDir]), ...(port === 0 ? [] : [`port ${port}`])];
  const taken = places.find((place) => OPEN_RESOURCES.has(place));
  if (taken !== undefined) {
    throw new RumeurError('IN_USE', `this process has opened this peer already: ${taken} is in use`, {
      hint: 'use the Peer that is open, or close it first',
    });
  }
  for (const place of places) OPEN_RESOURCES.add(place);
  return () => places.forEach((place) => OPEN_RESOURCES.delete(place));
}
