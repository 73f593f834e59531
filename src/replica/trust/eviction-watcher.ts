import type { TrustState } from '../../model/security/trust-state.js';

/**
 * Notices new evictions. An eviction can invalidate a catalog record, and the peers then need the records again
 * that they have discarded in its favour.
 */
export class EvictionWatcher {
  #known = new Set<string>();

  /** Whether an eviction has become valid since the last call. */
  hasNew({ evictionRecords }: TrustState): boolean {
    const ids = evictionRecords.map(({ id }) => id);
    const hasNew = ids.some((id) => !this.#known.has(id));
    this.#known = new Set(ids);
    return hasNew;
  }
}
