import type { PeerId } from '../../model/base/ids.ts';
import type { NamedPeer } from '../../protocol/messages.ts';
import type { HolderScope } from '../core/inputs-and-effects.ts';

/** The links of one holder. */
interface HolderList {
  /** The holders to which it is linked. */
  readonly neighbours: readonly NamedPeer[];
  /** The peers to which its link is far. */
  readonly far: readonly PeerId[];
}

interface HolderFilters {
  /** The lists may answer a request for a wider scope. */
  readonly isInScope: (peer: PeerId) => boolean;
  /** Selects the holders whose lists are followed, because the other lists may be outdated. */
  readonly isInSync: (peer: PeerId) => boolean;
}

/**
 * Finds the holders of one bucket for a writer.
 *
 * The member table cannot name the holders, because it lacks temporary and in-memory peers. Instead, each holder
 * lists the holders to which it is linked, and the writer follows those lists from its own links.
 */
export class HolderLists {
  /** The cached results of `findHolders`. The owner fills and clears the map. */
  readonly holders = new Map<HolderScope, Map<PeerId, string>>();
  readonly #lists = new Map<PeerId, HolderList>();

  has(peer: PeerId): boolean {
    return this.#lists.has(peer);
  }

  /** @returns whether the neighbours differ from those in an earlier list of this holder */
  set(peer: PeerId, list: HolderList): boolean {
    const previous = this.#lists.get(peer);
    this.#lists.set(peer, list);
    this.holders.clear();
    return previous !== undefined && joinIds(previous) !== joinIds(list);
  }

  /**
   * Returns the name of each holder that a chain of links reaches. For the scope `near`, all these links are near.
   * @param own the links of the writer
   */
  findHolders(
    own: HolderList,
    scope: HolderScope,
    { isInScope, isInSync }: HolderFilters,
  ): Map<PeerId, string> {
    const holders = new Map<PeerId, string>();
    const follow = ({ neighbours, far }: HolderList): void => {
      for (const { peer, name } of neighbours) {
        // If the writer has its own link to a holder, that link decides.
        const isFar = far.includes(peer) || own.far.includes(peer);
        if (scope === 'near' && isFar) continue;
        if (!holders.has(peer) && isInScope(peer)) holders.set(peer, name);
      }
    };
    follow(own);
    // The loop also visits the holders that it adds.
    for (const holder of holders.keys()) {
      const list = this.#lists.get(holder);
      if (list && isInSync(holder)) follow(list);
    }
    return holders;
  }

  keepOnly(holders: ReadonlyMap<PeerId, unknown>): void {
    for (const peer of this.#lists.keys()) {
      if (!holders.has(peer)) this.#lists.delete(peer);
    }
  }
}

const joinIds = ({ neighbours }: HolderList): string => neighbours.map(({ peer }) => peer).join();
