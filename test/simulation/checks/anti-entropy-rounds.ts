import { decodeMessage } from '../../../src/protocol/codec.ts';
import type { ReplicaInput, Effects } from '../../../src/replica/core/inputs-and-effects.ts';
import { getMessageType } from '../../../simulator/sim-network.ts';
import type { SimPeer } from '../../../simulator/sim-peer.ts';
import { Violation } from '../violation.ts';
import { getPeerSet } from './per-peer.ts';

/** Once the cluster is a full mesh, each peer must converge within this many anti-entropy rounds. */
const MAX_ROUNDS = 2;

/** The message types that can end a delta transfer, as seen by the requesting peer. */
const DELTA_END_TYPES: ReadonlySet<string> = new Set(['chunk', 'repairRequired', 'cancel']);
/** After a delta, a peer sends follow-up digests to its neighbours within this many milliseconds. */
const FOLLOW_UP_MS = 60;

/**
 * Counts the anti-entropy rounds that each peer starts after the cluster has become a full mesh. A round is
 * counted when its response arrives. Follow-up digests are ignored, and so are rounds that start while any
 * peer is fetching a delta or running a repair.
 */
export class RoundChecker {
  /** The number of rounds per peer. It is `undefined` until the cluster is a full mesh. */
  #rounds: Map<SimPeer, number> | undefined;
  /**
   * The anti-entropy rounds of each peer that have no response yet. A round is identified by the peer's
   * incarnation and the link.
   */
  readonly #unanswered = new Map<SimPeer, Set<string>>();
  /**
   * The delta requests and repairs that each peer is waiting for. A delta request is identified by
   * incarnation, link and request id, and a repair by its bucket.
   */
  readonly #awaited = new Map<SimPeer, Set<string>>();
  readonly #fetchedAt = new Map<SimPeer, number>();

  get hasBegun(): boolean {
    return this.#rounds !== undefined;
  }

  /** Call this when the cluster has become a full mesh. */
  begin(): void {
    this.#rounds = new Map();
  }

  /** Call this as soon as the peers have converged. */
  check(): void {
    for (const [{ url }, rounds] of this.#rounds ?? []) {
      if (rounds <= MAX_ROUNDS) continue;
      throw new Violation('rounds', `${url} needed ${rounds} anti-entropy rounds to converge in a full mesh`);
    }
  }

  handled(peer: SimPeer, input: ReplicaInput, step: Effects, now: number): void {
    this.#trackFetches(peer, input, step, now);
    if (!this.#rounds) return;
    const open = getPeerSet(this.#unanswered, peer);
    if (input.kind === 'received') {
      const answers = input.messages.filter(({ bytes }) => isDigestResponse(bytes));
      let rounds = this.#rounds.get(peer) ?? 0;
      for (const { link } of answers) {
        const wasOpen = open.delete(`${peer.incarnation} ${link}`);
        if (wasOpen) rounds++;
      }
      this.#rounds.set(peer, rounds);
    }
    if (input.kind !== 'wake' || this.#isFetching) return;
    const [digest, ...others] = step.sends.filter(({ bytes }) => getMessageType(bytes) === 'digest');
    const fetchedAt = this.#fetchedAt.get(peer) ?? -Infinity;
    const isFollowUp = now - fetchedAt < FOLLOW_UP_MS + peer.options.busyMs;
    if (digest && others.length === 0 && !isFollowUp) open.add(`${peer.incarnation} ${digest.link}`);
  }

  get #isFetching(): boolean {
    return [...this.#awaited.values()].some(({ size }) => size > 0);
  }

  /** Clears the peer's pending requests, which do not survive a restart. */
  started(peer: SimPeer): void {
    this.#awaited.delete(peer);
    this.#unanswered.delete(peer);
  }

  #trackFetches(peer: SimPeer, input: ReplicaInput, { sends, logEvents }: Effects, now: number): void {
    const awaited = getPeerSet(this.#awaited, peer);
    if (input.kind === 'received') {
      for (const { link, bytes } of input.messages) {
        if (!DELTA_END_TYPES.has(getMessageType(bytes)) || !isEnd(bytes)) continue;
        const wasAwaited = awaited.delete(buildRequestKey(peer, link, bytes));
        if (wasAwaited) this.#fetchedAt.set(peer, now);
      }
    }
    for (const { link, bytes } of sends) {
      if (getMessageType(bytes) === 'deltaRequest') awaited.add(buildRequestKey(peer, link, bytes));
      if (getMessageType(bytes) === 'cancel') awaited.delete(buildRequestKey(peer, link, bytes));
      if (getMessageType(bytes) === 'compare') awaited.add(buildRepairKey(peer, readBucket(bytes)));
    }
    for (const { event, fields } of logEvents) {
      if (event !== 'reconciled') continue;
      awaited.delete(buildRepairKey(peer, String(fields?.['bucket'])));
      this.#fetchedAt.set(peer, now);
    }
    if (input.kind !== 'linkClosed') return;
    for (const key of awaited) {
      if (key.startsWith(`${peer.incarnation} ${input.link} `)) awaited.delete(key);
    }
  }
}

/** Returns whether the message is a response to a digest. */
function isDigestResponse(bytes: Uint8Array): boolean {
  const kind = getMessageType(bytes);
  if (kind !== 'vectors') return kind === 'same';
  const message = decodeMessage(bytes);
  return message.type === 'vectors' && message.reply;
}

function isEnd(bytes: Uint8Array): boolean {
  const message = decodeMessage(bytes);
  return message.type !== 'chunk' || message.last;
}

function buildRequestKey({ incarnation }: SimPeer, link: number, bytes: Uint8Array): string {
  const message = decodeMessage(bytes);
  const request = 'request' in message ? message.request : 0;
  return `${incarnation} ${link} ${request}`;
}

const buildRepairKey = ({ incarnation }: SimPeer, bucket: string): string =>
  `${incarnation} repair ${bucket}`;

function readBucket(bytes: Uint8Array): string {
  const message = decodeMessage(bytes);
  return 'bucket' in message ? message.bucket : '';
}
