import type { PeerId } from '../../model/base/ids.js';
import { RecentMap } from '../../model/base/lru-map.js';
import type { Part } from '../core/part.js';
import type { Source } from '../core/step.js';
import type { Turn } from '../core/turn.js';

/** Peers that are remembered, at least: those that brought something last. */
const REMEMBERED = 256;

/** Changes of what keys hold, by how they came. */
export type Brought = Readonly<Record<Source['via'], number>>;

/** Counts who has brought what since the start. */
export class Trace implements Part {
  readonly name = 'trace';
  readonly #brought = new RecentMap<PeerId, Record<Source['via'], number>>(REMEMBERED);

  of(peer: PeerId): Brought | undefined {
    return this.#brought.get(peer);
  }

  end(turn: Turn): void {
    for (const { from } of turn.changes) {
      // What was written here nobody has brought.
      if (!from) continue;
      let brought = this.#brought.get(from.peer);
      if (!brought) this.#brought.set(from.peer, (brought = { push: 0, delta: 0, repair: 0 }));
      brought[from.via]++;
    }
  }
}
