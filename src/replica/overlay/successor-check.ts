import type { PeerId } from '../../model/base/ids.ts';
import { isDown, type MemberRecord } from '../../protocol/member-records.ts';
import { findLink, type ReplicaCore } from '../core/replica-core.ts';
import type { Turn } from '../core/turn.ts';
import type { PartialView } from './partial-view.ts';

/** Failures count as simultaneous if they are reported within this time. */
const WINDOW_MS = 60_000;
const PINS = '@successor';

/**
 * Finds the members that have failed together with all their neighbours, because no peer would suspect them.
 *
 * After enough simultaneous failures, each peer dials its successor: the live member whose id follows its own.
 * If the dial fails, it reports that member as down, and continues with the next one.
 */
export class SuccessorCheck {
  readonly #core: ReplicaCore;
  readonly #view: PartialView;
  /** When each of the recent failures was reported. */
  readonly #reportedAt = new Map<PeerId, number>();
  #last: { readonly successor: MemberRecord; readonly at: number; isPending: boolean } | undefined;

  constructor(core: ReplicaCore, view: PartialView) {
    this.#core = core;
    this.#view = view;
  }

  onMemberDown({ now }: Turn, peer: PeerId): void {
    const { addresses, isPartialView, members } = this.#core;
    if (!isPartialView) return;
    this.#reportedAt.set(peer, now);
    for (const [reported, at] of this.#reportedAt) {
      if (now - at > WINDOW_MS || !members.isDown(reported)) this.#reportedAt.delete(reported);
    }
    if (this.#reportedAt.size < this.#view.minLinks) return;
    const successor = this.#findSuccessor();
    if (!successor || findLink(this.#core, successor.peer)) return;
    const wasChecked = this.#last?.successor.peer === successor.peer && now - this.#last.at < WINDOW_MS;
    if (wasChecked) return;
    this.#last = { successor, at: now, isPending: true };
    addresses.pin(PINS, [successor]);
  }

  #findSuccessor(): MemberRecord | undefined {
    const { members, self } = this.#core;
    const others = members.listActive().filter(({ peer, url }) => peer !== self.peer && url !== null);
    const live = others.filter((member) => !isDown(member));
    live.sort((a, b) => (a.peer < b.peer ? -1 : 1));
    return live.find(({ peer }) => peer > self.peer) ?? live[0];
  }

  /** Call it when a dial has ended, with the peer that has answered, if any. */
  onDialEnded(turn: Turn, url: string, answering: PeerId | undefined): void {
    const last = this.#last;
    if (!last?.isPending || last.successor.url !== url) return;
    last.isPending = false;
    this.#core.addresses.pin(PINS, []);
    if (answering !== last.successor.peer) turn.emit({ kind: 'down', peer: last.successor.peer });
  }
}
