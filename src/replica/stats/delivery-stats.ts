import QuickLRU from 'quick-lru';
import type { PeerId } from '../../model/base/ids.ts';
import type { Component, EventListeners } from '../core/component.ts';
import { FrameUpdate } from '../core/frame-update.ts';
import type { ChangeSource } from '../core/inputs-and-effects.ts';
import type { Turn } from '../core/turn.ts';

/** The minimum number of peers whose delivery counts are remembered. */
const MIN_TRACKED = 256;

/** The number of changes received by each mechanism: push, delta and repair. */
export type DeliveryCounts = Readonly<Record<ChangeSource['via'], number>>;

/**
 * Counts the changes that each neighbour has delivered since this peer started, broken down by push, delta
 * and repair.
 */
export class DeliveryStats implements Component {
  readonly name = 'stats';
  readonly #counts = new QuickLRU<PeerId, Record<ChangeSource['via'], number>>({ maxSize: MIN_TRACKED });
  readonly on: EventListeners = {
    forgotten: (_turn, { peer }) => {
      this.#counts.delete(peer);
    },
  };

  get(peer: PeerId): DeliveryCounts | undefined {
    return this.#counts.get(peer);
  }

  count(changes: Turn['changes']): void {
    for (const change of changes) {
      const { from } = change;
      // Skip local writes.
      if (!from) continue;
      let counts = this.#counts.get(from.peer);
      if (!counts) {
        counts = { push: 0, delta: 0, repair: 0 };
        this.#counts.set(from.peer, counts);
      }
      counts[from.via] += change instanceof FrameUpdate ? change.changeCount : 1;
    }
  }
}
