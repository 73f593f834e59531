import type { PeerId } from '../../model/base/ids.ts';
import type { Link } from '../../protocol/link-state.ts';
import type { Hello } from '../../protocol/messages.ts';
import type { ReplicaCore } from '../core/replica-core.ts';

/** A refused peer is reported for this long after its last handshake, plus the longest dial backoff. */
const REPORT_MS = 30_000;
const MAX_REFUSED_PEERS = 16;

/** A peer whose link was refused because it belongs to another generation, or to an unrelated cluster. */
export interface RefusedPeer {
  readonly id: PeerId;
  readonly name: string;
  readonly url: string | null;
  readonly code: 'GENERATION_MISMATCH' | 'CLUSTER_MISMATCH';
  readonly reason: string;
  /** When to stop reporting the peer, on the monotonic clock. */
  readonly until: number;
}

/** Remembers the recently refused peers for the status. */
export class RefusedPeers {
  /** Oldest first. */
  list: readonly RefusedPeer[] = [];
  readonly #core: ReplicaCore;

  constructor(core: ReplicaCore) {
    this.#core = core;
  }

  /** A handshake replaces any earlier refusal of the same peer, which may have restarted with a new id. */
  forget(link: Link, { peer, name, url }: Hello): void {
    this.list = this.list.filter((refused) => {
      if (refused.id === peer || refused.url === link.url) return false;
      return url === null || refused.url !== url || refused.name !== name;
    });
  }

  add(now: number, link: Link, hello: Hello, cause: Pick<RefusedPeer, 'code' | 'reason'>): void {
    const [, maxBackoffMs] = this.#core.options.dialBackoffMs;
    const until = now + REPORT_MS + maxBackoffMs;
    const refused = { id: hello.peer, name: hello.name, url: link.url ?? hello.url, ...cause, until };
    this.list = [...this.list, refused].slice(-MAX_REFUSED_PEERS);
  }

  /** Stops reporting the peers that no longer try to connect. Returns when to call it again. */
  expire(now: number): number {
    this.list = this.list.filter(({ until }) => until > now);
    return this.list[0]?.until ?? Infinity;
  }
}
