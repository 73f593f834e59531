import QuickLRU from 'quick-lru';
import type { TokenBucket } from '../../model/base/token-bucket.js';
import type { Link } from '../../protocol/link-state.js';
import type { PeerMessage } from '../../protocol/messages.js';

/** Small messages that are cheap to handle. They share one generous quota. */
const CONTROL_MESSAGES: ReadonlySet<PeerMessage['type']> = new Set([
  'ping',
  'pong',
  'ack',
  'cancel',
  'digest',
  'same',
  'vectors',
  'deltaRequest',
  'repairRequired',
  'roster',
  'joinView',
  'ackRequest',
  'ackResponse',
  'seenSeqs',
  'topicSeqs',
  'subscribeSender',
  'voterHello',
  'bootstrapQuery',
  'bootstrapReply',
  'requestVote',
  'vote',
  'statusRequest',
  'copyQuery',
  'copyReport',
  'writerOffer',
  'writerRequest',
  'writerTransfer',
]);

/**
 * Charges a message to its link's quotas, and returns whether the message is allowed. A quota applies if the
 * message can trigger an outgoing query, a new connection or an address book update.
 */
export function chargeMessageQuota({ quotas }: Link, message: PeerMessage, now: number): boolean {
  const { type } = message;
  if (CONTROL_MESSAGES.has(type)) return trySpend(quotas.control, now, 1);
  if (type === 'probe') return trySpend(quotas.probes, now, 1);
  // A shuffle is charged twice: here as a message, and below for its addresses.
  if (type === 'shuffle' && !trySpend(quotas.shuffles, now, 1)) return false;
  const hasAddresses = type === 'peers' || type === 'shuffle' || type === 'shuffled';
  if (!hasAddresses) return true;
  return trySpend(quotas.addresses, now, message.addresses.length);
}

/** Spends `units` and returns `true`, or returns `false` without spending if the budget is exhausted. */
export function trySpend(budget: TokenBucket, now: number, units: number): boolean {
  if (budget.readyAt(now) > now) return false;
  budget.spend(now, units);
  return true;
}

/** For this long after a warning, repeats of that warning are logged at `debug` level. */
const REPEAT_MS = 600_000;
/** At least this many distinct warnings are remembered. */
const MIN_TRACKED = 512;

/** Lowers the level of repeated warnings, so that a peer that keeps reconnecting cannot flood the log. */
export class LogThrottle {
  readonly #loggedAt = new QuickLRU<string, number>({ maxSize: MIN_TRACKED });

  /**
   * Returns `warn` at most once in ten minutes for each combination of kind and subject, and `debug`
   * otherwise.
   */
  level(subject: string, kind: string, now: number): 'warn' | 'debug' {
    const key = `${kind} ${subject}`;
    const loggedAt = this.#loggedAt.get(key) ?? -Infinity;
    if (now - loggedAt < REPEAT_MS) return 'debug';
    this.#loggedAt.set(key, now);
    return 'warn';
  }
}
