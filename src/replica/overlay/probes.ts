import type { LinkId } from '../../model/base/ids.js';

/** An answer that has not come so long after the question does not count any more, milliseconds. */
const PROBE_TIMEOUT_MS = 2_000;

/** One question to a few neighbours: who has heard this peer? Times are those of our waking hours. */
export interface ProbeRound {
  readonly id: number;
  readonly askedAt: number;
  readonly waiting: Set<LinkId>;
  /** How many have answered, whatever they know. */
  answers: number;
  /** When those of them that have a link to the peer, or lost it lately, last heard it. */
  readonly heardAt: number[];
}

/** When a round is over: at the latest then, or when all have answered. */
export const getRoundEnd = ({ waiting, askedAt }: ProbeRound): number =>
  waiting.size === 0 ? askedAt : askedAt + PROBE_TIMEOUT_MS;

/**
 * What a round has found out: that the peer is heard, and when last; that it is not; that those who know it are not of one
 * opinion; that nobody who answered knows it; or that nobody answered.
 */
export type ProbeResult =
  | { readonly kind: 'heard'; readonly heardAt: number }
  | { readonly kind: 'silent'; readonly witnesses: number }
  | { readonly kind: 'split' | 'unknown' | 'unanswered' };

/**
 * The middle answer counts; of an even number both in the middle must say the same.
 * @param since who was heard after that is heard
 */
export function evaluateRound({ heardAt, answers }: ProbeRound, since: number): ProbeResult {
  const times = [...heardAt].sort((a, b) => a - b);
  const [lower, upper] = [times[(times.length - 1) >> 1], times[times.length >> 1]];
  if (lower === undefined || upper === undefined) return { kind: answers > 0 ? 'unknown' : 'unanswered' };
  if (lower > since) return { kind: 'heard', heardAt: lower };
  return upper > since ? { kind: 'split' } : { kind: 'silent', witnesses: times.length };
}
