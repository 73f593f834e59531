import type { BucketName, PeerId } from '../../model/base/ids.ts';
import type { VersionVector } from '../../model/vector/version-vector.ts';
import type { Link } from '../../protocol/link-state.ts';
import type { NamedPeer, VectorQuery, VectorReport, Vectors } from '../../protocol/messages.ts';
import type { PeerCopy, PeerVectors, VectorScope } from '../core/inputs-and-effects.ts';
import { activeLinks, findLink, type ReplicaCore } from '../core/replica-core.ts';
import type { Turn } from '../core/turn.ts';
import type { Flood } from '../sync/flood.ts';

/** A query is repeated after a pause that doubles, because a large report may still be in transit. */
const QUERY_RETRY = { firstMs: 1_000, maxMs: 8_000 };

/** A peer whose answer a round still needs. */
export interface AwaitedPeer extends NamedPeer {
  /** Absent if the peer is not a neighbour. */
  readonly link: Link | undefined;
}

/**
 * Asks other peers once for their version vectors.
 *
 * A neighbour answers a digest, because its link compresses vectors into patches. To reach the other peers, the
 * round floods a `vectorQuery`. Each report lists the neighbours of its sender, and those lists show which peers
 * are live. In both cases, a peer omits each vector that equals the one of this peer.
 */
export class VectorRound {
  readonly answers = new Map<PeerId, PeerVectors>();
  /** When the flood last made progress, in awake time. */
  reportedAt = -Infinity;
  readonly #core: ReplicaCore;
  readonly #flood: Flood;
  readonly #scope: VectorScope;
  readonly #ownVectors = new Map<BucketName, VersionVector>();
  readonly #unansweredLinks = new Set<Link>();
  /** The message numbers of this round's queries. */
  readonly #queries = new Set<number>();
  readonly #neighbourLists = new Map<PeerId, readonly NamedPeer[]>();
  #queryAt: number;
  #retryMs = QUERY_RETRY.firstMs;

  constructor(turn: Turn, core: ReplicaCore, flood: Flood, scope: VectorScope) {
    this.#core = core;
    this.#flood = flood;
    this.#scope = scope;
    this.#queryAt = scope === 'cluster' ? turn.now : Infinity;
    for (const { name, vector } of core.buckets.values()) this.#ownVectors.set(name, vector.clone());
    for (const link of activeLinks(core)) this.#askNeighbour(turn, link);
  }

  #askNeighbour(turn: Turn, link: Link): void {
    const compared = new Set(link.shared.keys());
    const onAnswer = (differing: Vectors['buckets'] | undefined): void => {
      this.#unansweredLinks.delete(link);
      const hasComparedAll = [...link.shared.keys()].every((name) => compared.has(name));
      if (differing && hasComparedAll) this.#addNeighbour(link, new Map(differing));
    };
    this.#unansweredLinks.add(link);
    turn.emit({ kind: 'vectorsWanted', link, onAnswer });
  }

  #addNeighbour({ hello, remoteBuckets, shared }: Link, differing: Map<BucketName, VersionVector>): void {
    if (!hello) return;
    const copies = new Map<BucketName, PeerCopy>();
    for (const [bucket, { policy, copy }] of remoteBuckets) {
      // The link goes on to change the vector that it has received.
      const vector = differing.get(bucket)?.clone() ?? this.#ownVectors.get(bucket);
      copies.set(bucket, { policy, copy, vector: shared.has(bucket) ? vector : undefined });
    }
    this.answers.set(hello.peer, { peer: hello.peer, name: hello.name, copies });
  }

  /** Floods a query if one is due. */
  query(turn: Turn): void {
    if (turn.now < this.#queryAt) return;
    this.#queryAt = turn.now + this.#retryMs;
    this.#retryMs = Math.min(2 * this.#retryMs, QUERY_RETRY.maxMs);
    const asked = this.#listUnansweredNeighbours().map(({ peer }) => peer);
    const query: VectorQuery = {
      type: 'vectorQuery',
      ...this.#flood.nextHeader(),
      hashes: Array.from(this.#ownVectors, ([bucket, vector]) => [bucket, vector.hash()]),
      except: [...new Set([...this.answers.keys(), ...asked])],
    };
    this.#queries.add(query.n);
    this.#flood.request(turn, query);
  }

  onReport(turn: Turn, { query, peer, name, neighbours, copies, buckets }: VectorReport): void {
    if (!this.#queries.has(query)) return;
    if (!this.#neighbourLists.has(peer)) this.reportedAt = this.#core.pauses.toAwakeTime(turn.now);
    this.#neighbourLists.set(peer, neighbours);
    if (!copies || this.answers.has(peer)) return;
    const differing = new Map(buckets);
    const peerCopies = new Map<BucketName, PeerCopy>();
    for (const { bucket, policy, copy } of copies) {
      peerCopies.set(bucket, { policy, copy, vector: differing.get(bucket) ?? this.#ownVectors.get(bucket) });
    }
    this.answers.set(peer, { peer, name, copies: peerCopies });
  }

  listAwaited(): AwaitedPeer[] {
    if (this.#scope === 'neighbours') return this.#listUnansweredNeighbours();
    const core = this.#core;
    const ownNeighbours = activeLinks(core).flatMap(({ hello }) => hello ?? []);
    const live = [...ownNeighbours, ...[...this.#neighbourLists.values()].flat()];
    const awaited = new Map<PeerId, AwaitedPeer>();
    for (const { peer, name } of live) {
      if (peer === core.self.peer || awaited.has(peer)) continue;
      const hasAnswered = this.answers.has(peer) && this.#neighbourLists.has(peer);
      if (!hasAnswered) awaited.set(peer, { peer, name, link: findLink(core, peer) });
    }
    return [...awaited.values()];
  }

  #listUnansweredNeighbours(): AwaitedPeer[] {
    return [...this.#unansweredLinks].flatMap((link) => {
      const { hello, closing } = link;
      return hello && !closing ? { peer: hello.peer, name: hello.name, link } : [];
    });
  }
}
