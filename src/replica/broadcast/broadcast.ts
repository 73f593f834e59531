import type { Core } from '../core/core.js';
import type { Handlers, Listeners, Part } from '../core/part.js';
import type { Turn } from '../core/turn.js';
import { Announcements } from './lazy-push.js';
import { Answers } from './graft-handler.js';
import type { Broadcast } from './broadcast-strategy.js';
import { Grafts } from './grafts.js';
import { Pushes } from './pushes.js';
import { Sent } from './sent.js';

/** All that carries news from peer to peer: what is pushed, what is announced, what is asked for, and what is answered. */
export class News implements Part {
  readonly name = 'news';
  readonly #grafts: Grafts;
  readonly #answers: Answers;
  readonly #announcements: Announcements;
  readonly handlers: Handlers;
  readonly on: Listeners;

  constructor(core: Core, broadcast: Broadcast) {
    const sent = new Sent();
    const announcements = new Announcements(core);
    const grafts = new Grafts(core, broadcast);
    const answers = new Answers(core, broadcast, sent);
    const pushes = new Pushes(core, broadcast, announcements, grafts, sent);
    this.#announcements = announcements;
    this.#grafts = grafts;
    this.#answers = answers;
    this.handlers = {
      push: (turn, link, message) => pushes.receive(turn, link, message),
      // We ask for what is missing here, and send what is missing there.
      have: (turn, link, message) => {
        if (!grafts.announced(turn, link, message) || message.onRequest) return;
        const lacking = announcements.lackedBy(turn, link, message.patienceMs);
        for (const [bucket, dots] of sent.without(link, lacking)) answers.owe(link, bucket, dots);
      },
      graft: (turn, link, message) => answers.graft(turn, link, message),
      prune: (turn, link, message) => answers.prune(turn, link, message),
    };
    this.on = {
      wrote: (turn, { bucket, entries }) => pushes.publish(turn, bucket, entries),
      decided: (turn, { bucket, frame, from }) => pushes.publishFrame(turn, bucket, frame, from),
      linked: (_turn, { link, hello }) => {
        for (const other of core.links.values())
          if (other !== link && other.hello?.peer === hello.peer) broadcast.linkDown(other.id);
        broadcast.linkUp(link.id);
      },
      unlinked: (_turn, { link }) => broadcast.linkDown(link.id),
      resumed: (_turn, { link }) => broadcast.linkUp(link.id),
    };
  }

  wake(turn: Turn): void {
    if (!turn.wrote) this.#answers.serve(turn);
    this.#announcements.wake(turn);
    this.#grafts.wake(turn);
  }

  nextWakeAt(now: number): number {
    return Math.min(
      this.#answers.nextWakeAt(now),
      this.#announcements.nextWakeAt(),
      this.#grafts.nextWakeAt(),
    );
  }
}
