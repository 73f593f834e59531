import type { PeerId } from '../../../model/base/ids.js';
import { VersionVector } from '../../../model/vector/version-vector.js';
import type { LinkedHolder } from '../../../protocol/messages.js';

interface Report {
  readonly readable: VersionVector;
  readonly neighbours: readonly LinkedHolder[];
}

/**
 * What the holders of one bucket have reported to a writer.
 *
 * The member table cannot name the holders, because it lacks temporary and in-memory peers. Instead, each holder
 * lists the holders to which it is linked, and the writer follows those lists from its own links.
 */
export class HolderReports {
  readonly #reports = new Map<PeerId, Report>();

  /** @returns whether the list differs from an earlier one of this holder */
  setNeighbours(peer: PeerId, neighbours: readonly LinkedHolder[]): boolean {
    const previous = this.#reports.get(peer);
    this.#reports.set(peer, { readable: previous?.readable ?? new VersionVector(), neighbours });
    return previous !== undefined && joinIds(previous.neighbours) !== joinIds(neighbours);
  }

  /** Ignores a holder whose neighbours are unknown, because one of them may lack the writes. */
  addReadable(peer: PeerId, dots: VersionVector): void {
    this.#reports.get(peer)?.readable.merge(dots);
  }

  canRead(peer: PeerId, dots: VersionVector): boolean {
    const report = this.#reports.get(peer);
    return report !== undefined && dots.within(report.readable);
  }

  /**
   * Returns the name of each holder that a chain of links reaches.
   * @param isInSync selects the holders whose lists are followed, because the other lists may be outdated
   */
  findHolders(linked: readonly LinkedHolder[], isInSync: (peer: PeerId) => boolean): Map<PeerId, string> {
    const holders = new Map(linked.map(({ peer, name }) => [peer, name]));
    // The loop also visits the holders that it adds.
    for (const holder of holders.keys()) {
      const report = this.#reports.get(holder);
      if (!report || !isInSync(holder)) continue;
      for (const { peer, name } of report.neighbours) holders.set(peer, name);
    }
    return holders;
  }

  keepOnly(holders: ReadonlyMap<PeerId, unknown>): void {
    for (const peer of this.#reports.keys()) {
      if (!holders.has(peer)) this.#reports.delete(peer);
    }
  }
}

const joinIds = (holders: readonly LinkedHolder[]): string => holders.map(({ peer }) => peer).join();
