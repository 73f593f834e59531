import type { PeerId } from '../../model/base/ids.ts';
import type { NamedPeer } from '../../protocol/messages.ts';

/**
 * Finds the holders of one bucket for a writer.
 *
 * The member table cannot name the holders, because it lacks temporary and in-memory peers. Instead, each holder
 * lists the holders to which it is linked, and the writer follows those lists from its own links.
 */
export class HolderLists {
  /** The cached result of `findHolders`. The owner resets it. */
  holders: Map<PeerId, string> | undefined;
  readonly #lists = new Map<PeerId, readonly NamedPeer[]>();

  has(peer: PeerId): boolean {
    return this.#lists.has(peer);
  }

  /** @returns whether the list differs from an earlier one of this holder */
  set(peer: PeerId, neighbours: readonly NamedPeer[]): boolean {
    const previous = this.#lists.get(peer);
    this.#lists.set(peer, neighbours);
    this.holders = undefined;
    return previous !== undefined && joinIds(previous) !== joinIds(neighbours);
  }

  /**
   * Returns the name of each holder that a chain of links reaches.
   * @param isInSync selects the holders whose lists are followed, because the other lists may be outdated
   */
  findHolders(linked: readonly NamedPeer[], isInSync: (peer: PeerId) => boolean): Map<PeerId, string> {
    const holders = new Map(linked.map(({ peer, name }) => [peer, name]));
    // The loop also visits the holders that it adds.
    for (const holder of holders.keys()) {
      if (!isInSync(holder)) continue;
      for (const { peer, name } of this.#lists.get(holder) ?? []) holders.set(peer, name);
    }
    return holders;
  }

  keepOnly(holders: ReadonlyMap<PeerId, unknown>): void {
    for (const peer of this.#lists.keys()) {
      if (!holders.has(peer)) this.#lists.delete(peer);
    }
  }
}

const joinIds = (holders: readonly NamedPeer[]): string => holders.map(({ peer }) => peer).join();
