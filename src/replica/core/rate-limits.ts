import type { TokenBucket } from '../../model/base/token-bucket.js';
import type { Link } from '../../protocol/link.js';
import type { Message } from '../../protocol/messages.js';
import { LruMap } from '../../model/base/lru-map.js';

/** They are short and soon dealt with, so that very many come before they take up much room. */
const CONTROL_MESSAGES: ReadonlySet<Message['type']> = new Set([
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
  'ackRequest',
  'ackResponse',
  'seenSeqs',
  'subscribeSender',
  'voterHello',
  'requestVote',
  'vote',
  'statusRequest',
]);

/**
 * Whether the other side of a link may still ask or tell this; it counts. Everything that makes us ask others, dial or
 * remember addresses is bounded here, whoever it is about.
 */
export function chargeMessageQuota({ quotas }: Link, message: Message, now: number): boolean {
  const { type } = message;
  if (CONTROL_MESSAGES.has(type)) return trySpend(quotas.control, now, 1);
  if (type === 'probe') return trySpend(quotas.probes, now, 1);
  if (type === 'shuffle' && !trySpend(quotas.shuffles, now, 1)) return false;
  const hasAddresses = type === 'peers' || type === 'shuffle' || type === 'shuffled';
  return !hasAddresses || trySpend(quotas.addresses, now, message.addresses.length);
}

/** Takes units, or says that there are none left: what is refused costs nothing. */
export function trySpend(budget: TokenBucket, now: number, units: number): boolean {
  if (budget.readyAt(now) > now) return false;
  budget.spend(now, units);
  return true;
}

/** A complaint is made again after this, milliseconds. */
const REPEAT_MS = 600_000;
/** Complaints that are remembered, at least. */
const MIN_TRACKED = 512;

/** Lowers the level of repeated warnings, so that a peer that keeps reconnecting cannot flood the log. */
export class LogThrottle {
  readonly #loggedAt = new LruMap<string, number>(MIN_TRACKED);

  /** Returns `warn` for the first event of this kind and subject in ten minutes, and `debug` for the rest. */
  level(about: string, kind: string, now: number): 'warn' | 'debug' {
    const key = `${kind} ${about}`;
    if (now - (this.#loggedAt.get(key) ?? -Infinity) < REPEAT_MS) return 'debug';
    this.#loggedAt.set(key, now);
    return 'warn';
  }
}
