/* Explains why a write is no longer the value of its key. */
import type { Propagation } from '../../src/contract/schemas/diagnostics.ts';
import type { ReplacedWrite } from '../../src/contract/schemas/kv-replies.ts';
import { formatDuration } from '../../src/reporting/format.ts';
import { type Explained, formatWriter, type KeyWrite } from './key-state.ts';

/** The length of the preview that a peer returns for a superseded value. */
const PREVIEW_BYTES = 200;

/** The rule of each policy in which one write takes the place of another. */
const RULES: Partial<Record<string, string>> = {
  lww: 'the last write wins',
  fww: 'the first write wins',
  record: 'the last write of each field wins',
  siblings: 'a write replaces the values that its writer has seen',
};

export interface Outcome {
  /** `lost` is the result of a conflict. */
  readonly verdict: 'lost' | 'replaced' | 'merged';
  /** Absent if the peer has no record of it. */
  readonly winner: KeyWrite | undefined;
  readonly sentence: string;
}

function toKeyWrite({ preview, bytes, ...write }: ReplacedWrite): KeyWrite {
  if (preview === null) return { ...write, deleted: true };
  // Binary values are stored with a leading space.
  if (preview.startsWith(' ')) return { ...write, value: '(bytes)' };
  if (preview === '') return { ...write, value: '(no longer kept)' };
  return { ...write, value: bytes > PREVIEW_BYTES ? `${preview}…` : preview };
}

/** Lists each write to a key that the peer has a record of, in the order of timestamps, which decides conflicts. */
export function listHistory({ writes, replaced }: Explained): KeyWrite[] {
  const deletes = replaced.flatMap(({ deletedBy, member }): KeyWrite[] =>
    deletedBy ? [{ ...deletedBy, ...(member !== undefined && { member }), deleted: true }] : [],
  );
  const all = [...deletes, ...replaced.map(toKeyWrite), ...writes];
  const byVersion = new Map(all.map((write) => [write.version, write]));
  return [...byVersion.values()].sort((a, b) => (a.timestamp < b.timestamp ? -1 : 1));
}

/** A superseded write. Its timestamp is unknown at a peer that has never held it. */
interface Loser {
  readonly time: number | null | undefined;
  readonly timestamp?: string;
  readonly replacedAt?: number;
}

function findWinner(
  explained: Explained,
  { time, timestamp, replacedAt = NaN }: Loser,
): KeyWrite | undefined {
  if (explained.policy === 'fww') return explained.writes[0];
  const isLater = (write: KeyWrite): boolean =>
    timestamp === undefined ? Number(write.time) >= (time ?? Infinity) : write.timestamp > timestamp;
  const later = listHistory(explained).filter(isLater);
  // The next write may be a sibling, which replaces nothing.
  if (explained.policy === 'siblings') return later.findLast(({ received }) => received?.at === replacedAt);
  return later[0];
}

function formatGap(ms: number): string {
  if (ms === 0) return ' in the same millisecond';
  return ` ${formatDuration(Math.abs(ms))} ${ms > 0 ? 'later' : 'earlier'}`;
}

const VERBS = { lost: 'Lost to', replaced: 'Replaced by', merged: 'Merged into' };

/**
 * Explains what has taken the place of a write that is not current.
 * @param unawarePeers the ids of the peers that are known not to have applied it
 */
export function explainOutcome(
  explained: Explained,
  loser: Loser,
  unawarePeers: readonly string[] = [],
): Outcome {
  const { policy } = explained;
  const rule = RULES[policy];
  const winner = rule === undefined ? undefined : findWinner(explained, loser);
  if (!winner) return { verdict: 'replaced', winner, sentence: 'No longer current.' };
  const isConcurrent = policy === 'fww' || unawarePeers.includes(winner.peer?.id ?? '');
  let verdict: Outcome['verdict'] = isConcurrent ? 'lost' : 'replaced';
  if (policy === 'record' && !winner.deleted) verdict = 'merged';
  const gap = loser.time ? formatGap(Number(winner.time) - loser.time) : '';
  const kind = winner.deleted ? 'delete' : 'write';
  // A delete of a record wins against a concurrent change, whatever their times.
  const reason = policy === 'record' && winner.deleted ? '' : `: in this bucket, ${rule}`;
  const sentence = `${VERBS[verdict]} a ${kind} that ${formatWriter(winner)} made${gap}${reason}.`;
  return { verdict, winner, sentence };
}

/**
 * Returns `undefined` while a traced write is current, or may still be on its way to the peer that explains its key.
 * @param explained must be newer than `write`
 * @param peer the id of that peer
 * @param holders how many peers the write should reach
 */
export function judgeTracedWrite(
  write: Propagation,
  explained: Explained,
  peer: string,
  holders: number,
): Outcome | undefined {
  const { version, by, writtenAt, replicas, unrecordedAt = [] } = write;
  if (RULES[explained.policy] === undefined) return undefined;
  if (explained.writes.some((current) => current.version === version)) return undefined;
  const held = listHistory(explained).find((earlier) => earlier.version === version);
  const hasArrived = held !== undefined || unrecordedAt.includes(peer) || replicas >= holders;
  if (!hasArrived) return undefined;
  // If even the writer has no record of the write, a missing record proves nothing.
  const unawarePeers = by === null ? [] : unrecordedAt;
  return explainOutcome(explained, held ?? { time: writtenAt }, unawarePeers);
}
