import { getOrCreate } from '../../model/base/collections.ts';
import type { Link } from '../../protocol/link-state.ts';
import type { GroupHeartbeat } from '../../protocol/messages.ts';
import type { Turn } from '../core/turn.ts';

/**
 * Collects the heartbeats of all idle leaders during one turn, and sends one message on each link. See
 * "Coalesced heartbeats" in docs/internals/consensus.md.
 */
export class HeartbeatOutbox {
  readonly #messages = new Map<Link, { readonly groups: GroupHeartbeat[]; wantsAck: boolean }>();

  /** If one group wants an ack, all groups on the link get one, so they also want the next one together. */
  add(link: Link, heartbeat: GroupHeartbeat, wantsAck: boolean): void {
    const message = getOrCreate(this.#messages, link, () => ({ groups: [], wantsAck: false }));
    message.groups.push(heartbeat);
    if (wantsAck) message.wantsAck = true;
  }

  send(turn: Turn): void {
    if (this.#messages.size === 0) return;
    for (const [link, message] of this.#messages) turn.send(link, { type: 'heartbeats', ...message });
    this.#messages.clear();
  }
}
