import { LogThrottle } from '../../model/base/log-throttle.ts';
import { getOrCreate } from '../../model/base/collections.ts';
import { type BucketName, TRUST_BUCKET } from '../../model/base/ids.ts';
import { MalformedMessage } from '../../protocol/codec/fields.ts';
import { MAX_BUCKETS } from '../../protocol/limits.ts';
import type { Link } from '../../protocol/link-state.ts';
import type { BucketHeld, Hello } from '../../protocol/messages.ts';
import type { BucketState } from '../core/bucket-state.ts';
import type { Component, EventListeners, MessageHandlers } from '../core/component.ts';
import type { ReplicaCore } from '../core/replica-core.ts';
import type { Turn } from '../core/turn.ts';
import { clearRemoteVector } from './remote-vectors.ts';

/** Whether this peer may announce a bucket on a link, and replicate it there. */
export function mayShare({ identity }: Link, { name }: BucketState): boolean {
  // Only an authenticated peer may receive trust records.
  return name !== TRUST_BUCKET || identity !== undefined;
}

/**
 * Maintains `Link.shared`: a link replicates a bucket while both ends have announced it with the same policy.
 *
 * A peer that closes a bucket announces that name again only after the neighbour has acknowledged the close.
 * Links are ordered, so every message about the old copy arrives while the bucket is not shared, and is
 * ignored. See "Links" in docs/internals/placement.md.
 *
 * This component must come before every component that uses `Link.shared`.
 */
export class BucketSharing implements Component {
  readonly name = 'bucket-sharing';
  readonly #core: ReplicaCore;
  readonly #logThrottle = new LogThrottle();
  /** The buckets whose close the remote peer has not acknowledged yet. */
  readonly #withdrawn = new WeakMap<Link, Set<BucketName>>();

  readonly handlers: MessageHandlers = {
    bucketHeld: (turn, link, message) => this.#onHeld(turn, link, message),
    bucketClosed: (turn, link, { bucket, isAck }) =>
      isAck ? this.#onCloseAck(turn, link, bucket) : this.#onClosed(turn, link, bucket),
  };

  readonly on: EventListeners = {
    linked: (turn, { link, hello }) => this.#onLinked(turn, link, hello),
    bucketOpened: (turn, { bucket }) => this.#core.links.forEach((link) => this.#offer(turn, link, bucket)),
    copyChanged: (turn, { bucket }) => this.#core.links.forEach((link) => this.#offer(turn, link, bucket)),
    bucketClosed: (turn, { bucket }) =>
      this.#core.links.forEach((link) => this.#withdraw(turn, link, bucket)),
  };

  constructor(core: ReplicaCore) {
    this.#core = core;
  }

  /** The remote peer may send patches for a closed bucket until it acknowledges the close. */
  expectsPatches(link: Link, name: BucketName): boolean {
    return link.announced.has(name) || this.#withdrawn.get(link)?.has(name) === true;
  }

  #onLinked(turn: Turn, link: Link, hello: Hello): void {
    const copies = new Map(hello.copies);
    for (const { bucket, policy } of hello.buckets) {
      link.remoteBuckets.set(bucket, { policy, copy: copies.get(bucket) ?? 'serving' });
    }
    for (const bucket of this.#core.buckets.values()) this.#tryShare(turn, link, bucket);
    // Buckets may have opened or changed since this peer sent its `hello`.
    for (const bucket of this.#core.buckets.values()) this.#offer(turn, link, bucket);
  }

  /** Announces a bucket or its new state, and shares the bucket if the remote peer holds it too. */
  #offer(turn: Turn, link: Link, bucket: BucketState): void {
    const { name, policy, copy } = bucket;
    if (!link.hello || link.closing) return;
    // Messages about the old copy may arrive until the neighbour acknowledges the close.
    if (this.#withdrawn.get(link)?.has(name)) return;
    if (!mayShare(link, bucket)) return;
    if (link.announced.get(name) !== copy) {
      link.announced.set(name, copy);
      turn.send(link, { type: 'bucketHeld', bucket: name, policy: policy.name, copy });
      // The neighbour stops trusting the vector that it has of an incomplete copy.
      if (link.shared.has(name)) turn.emit({ kind: 'vectorNeeded', link, bucket });
    }
    if (this.#tryShare(turn, link, bucket)) turn.emit({ kind: 'shared', link, bucket });
  }

  /** Returns whether this call has added the bucket to `link.shared`. */
  #tryShare(turn: Turn, link: Link, { name, policy }: BucketState): boolean {
    const remote = link.remoteBuckets.get(name);
    // Both ends must have announced the bucket.
    if (!remote || !link.announced.has(name)) return false;
    // An earlier call has already decided.
    if (link.shared.has(name) || link.refused.has(name)) return false;
    const ours = policy.name;
    const theirs = remote.policy;
    const peer = link.hello?.peer;
    if (ours === theirs) {
      link.shared.set(name, remote.copy);
      return true;
    }
    const reason = `its policy is ${theirs} on the remote peer and ${ours} on this peer`;
    link.refused.set(name, reason);
    const level = this.#logThrottle.level(peer ?? '', `policy of ${name}`, turn.now);
    const message = `bucket '${name}' is not replicated with ${link.hello?.name}: ${reason}`;
    turn.log(level, 'policy-mismatch', message, { peer, ours, theirs });
    return false;
  }

  #onHeld(turn: Turn, link: Link, { bucket: name, policy, copy }: BucketHeld): void {
    const before = link.remoteBuckets.get(name);
    if (before && before.policy !== policy) throw new MalformedMessage('the policy of a bucket has changed');
    if (!before && link.remoteBuckets.size >= MAX_BUCKETS) throw new MalformedMessage('too many buckets');
    // The negotiation of past writers may have left a base that the remote peer has since discarded.
    if (!before) link.patches.sent.delete(name);
    // The vector of an incomplete copy must not be mistaken for that of a complete copy.
    if (before?.copy === 'joining') link.completeVectors.delete(name);
    link.remoteBuckets.set(name, { policy, copy });
    if (link.shared.has(name)) link.shared.set(name, copy);
    const bucket = this.#core.buckets.get(name);
    if (bucket) this.#offer(turn, link, bucket);
  }

  #onClosed(turn: Turn, link: Link, name: BucketName): void {
    if (!link.remoteBuckets.delete(name)) return;
    link.patches.sent.delete(name);
    const bucket = this.#core.buckets.get(name);
    if (bucket) unshare(turn, link, bucket);
    turn.send(link, { type: 'bucketClosed', bucket: name, isAck: true });
  }

  #onCloseAck(turn: Turn, link: Link, name: BucketName): void {
    if (!this.#withdrawn.get(link)?.delete(name)) return;
    link.patches.received.delete(name);
    const bucket = this.#core.buckets.get(name);
    if (bucket) this.#offer(turn, link, bucket);
  }

  #withdraw(turn: Turn, link: Link, bucket: BucketState): void {
    if (!link.announced.delete(bucket.name)) return;
    const withdrawn = getOrCreate(this.#withdrawn, link, () => new Set());
    withdrawn.add(bucket.name);
    unshare(turn, link, bucket);
    turn.send(link, { type: 'bucketClosed', bucket: bucket.name, isAck: false });
    if (withdrawn.size > 2 * MAX_BUCKETS) turn.close(link, 'closed buckets were not acknowledged');
  }
}

function unshare(turn: Turn, link: Link, bucket: BucketState): void {
  const wasShared = link.shared.delete(bucket.name);
  const wasRefused = link.refused.delete(bucket.name);
  link.differsSince.delete(bucket.name);
  bucket.deferred.delete(link.id);
  clearRemoteVector(link, bucket);
  // A leader bucket can be refused after it was shared.
  if (wasShared || wasRefused) turn.emit({ kind: 'unshared', link, bucket });
}
