import type { ReplicaCore } from '../core/replica-core.ts';
import type { MessageHandlers, EventListeners, Component } from '../core/component.ts';
import type { Turn } from '../core/turn.ts';
import { LazyPush } from './lazy-push.ts';
import type { BroadcastStrategy } from './plumtree.ts';
import { GraftRequester } from './graft-requester.ts';
import { EagerPush } from './eager-push.ts';

/**
 * The component that spreads new writes to all peers. It combines Plumtree's eager push, lazy push and
 * grafts.
 */
export class Broadcast implements Component {
  readonly name = 'broadcast';
  readonly #grafts: GraftRequester;
  readonly #lazyPush: LazyPush;
  readonly handlers: MessageHandlers;
  readonly on: EventListeners;

  constructor(core: ReplicaCore, broadcast: BroadcastStrategy) {
    const lazyPush = new LazyPush(core);
    const grafts = new GraftRequester(core, broadcast);
    const pushes = new EagerPush(core, broadcast, lazyPush, grafts);
    this.#lazyPush = lazyPush;
    this.#grafts = grafts;
    this.handlers = {
      push: (turn, link, message) => pushes.onPush(turn, link, message),
      have: (turn, link, message) => grafts.onHave(turn, link, message),
    };
    this.on = {
      wrote: (turn, { bucket, entries, wasDelayed }) => pushes.publish(turn, bucket, entries, wasDelayed),
      wroteFrame: (turn, { bucket, frame }) => pushes.publishFrame(turn, bucket, frame),
      committed: (turn, { bucket, frame, from }) => pushes.publishFrame(turn, bucket, frame, from),
      linked: (_turn, { link, hello }) => {
        for (const existing of core.links.values()) {
          const isReplaced = existing !== link && existing.hello?.peer === hello.peer;
          if (isReplaced) broadcast.linkDown(existing.id);
        }
        broadcast.linkUp(link.id);
        lazyPush.onLinkUp(link);
      },
      unshared: (_turn, { link, bucket }) => grafts.forget(link, bucket),
      bucketClosed: (_turn, { bucket }) => lazyPush.forget(bucket),
      unlinked: (turn, { link }) => {
        broadcast.linkDown(link.id);
        lazyPush.hurry(turn);
        grafts.onLinkDown(turn, link);
      },
      resumed: (_turn, { link }) => broadcast.linkUp(link.id),
    };
  }

  wake(turn: Turn): void {
    this.#lazyPush.wake(turn);
    this.#grafts.wake(turn);
  }

  nextWakeAt(): number {
    return Math.min(this.#lazyPush.nextWakeAt(), this.#grafts.nextWakeAt());
  }
}
