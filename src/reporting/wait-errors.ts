/** Explains why a wait has run out, for `whenReady`, `whenSynced` and the command `wait`. */
import { RumeurError } from '../model/base/errors.ts';
import type { NotReady, Status, SyncCheck } from '../contract/schemas/status.ts';

/** A reason names at most this many peers. */
const MAX_NAMED_PEERS = 8;

export const NOT_READY_HINT =
  'start the peers that it waits for, or remove them with removePeer. `rumeur <config> doctor` shows why a link fails';

/** What keeps a peer from being ready or in sync. */
export interface Obstacle extends NotReady {
  readonly hint?: string;
}

/** Appends the awaited peers to the text of a problem. */
export function describeWait(problem: string, waitingFor: readonly string[]): NotReady {
  if (waitingFor.length === 0) return { reason: problem, waitingFor };
  const named = waitingFor.slice(0, MAX_NAMED_PEERS).join(', ');
  const omitted = waitingFor.length - MAX_NAMED_PEERS;
  const rest = omitted > 0 ? ` and ${omitted} more` : '';
  return { reason: `${problem} (waiting for ${named}${rest})`, waitingFor };
}

export function createWaitError(
  goal: 'ready' | 'in sync',
  timeoutMs: number,
  obstacle: Obstacle,
): RumeurError {
  const { reason, waitingFor } = obstacle;
  const defaultHint =
    waitingFor.length > 0 ? NOT_READY_HINT : 'run `rumeur <config> doctor` to find the cause';
  const hint = obstacle.hint ?? defaultHint;
  const details = { waitingFor };
  return new RumeurError('TIMEOUT', `not ${goal} within ${timeoutMs} ms: ${reason}`, { hint, details });
}

/** @param status the status of the peer directly after the failed check */
export function explainSyncFailure(check: SyncCheck, status: Status): Obstacle {
  const { notReady, waitingFor = [] } = check;
  if (notReady !== undefined) return { reason: notReady, waitingFor };
  const problem = listSyncProblems(check, status).join('; ') || 'the comparison has not finished';
  const hasRefusedBuckets = status.peers.some(({ state, refused }) => state === 'connected' && refused);
  const hint = hasRefusedBuckets
    ? 'configure these buckets with the same policies at both peers'
    : 'run `rumeur <config> status` to see the lag of each peer, or wait longer';
  const awaited = waitingFor.length > 0 ? waitingFor : listPeersIfCutOff(status);
  return { ...describeWait(problem, awaited), hint };
}

/** A peer without links has compared nothing, and waits for any of the peers that it knows. */
function listPeersIfCutOff({ peers, unreachedSeeds = [] }: Status): string[] {
  if (peers.some(({ state }) => state === 'connected')) return [];
  const names = peers.map(({ name, url, id }) => name ?? url ?? id);
  return [...names, ...unreachedSeeds.map(({ url }) => url)];
}

function listSyncProblems(check: SyncCheck, { peers, buckets, activeView }: Status): string[] {
  const unsynced = Object.keys(buckets).filter((name) => !buckets[name]?.inSync);
  const linked = peers.filter(({ state }) => state === 'connected');
  const diverged = linked.filter(({ behind, ahead }) => behind + ahead > 0);
  const behind = diverged.reduce((max, peer) => Math.max(max, peer.behind), 0);
  const reasons: string[] = [];
  if (linked.length === 0) reasons.push('no other peer is connected');
  if (check.timedOut !== undefined) reasons.push('a connected peer is not responding');
  for (const { name, url, refused = {} } of linked) {
    for (const [bucket, why] of Object.entries(refused)) {
      reasons.push(`bucket '${bucket}' is not replicated with ${name ?? url ?? '?'}, ${why}`);
    }
  }
  if (diverged.length > 0) {
    reasons.push(
      `${diverged.length} of ${linked.length} connected peers differ, and up to ${behind} writes are missing here`,
    );
  }
  if (reasons.length === 0 && unsynced.length > 0) {
    // An unreachable member makes all its buckets unsynced, but the wait depends only on those that no neighbour holds.
    const hasAbsentPeer = peers.some(({ state }) => state === 'down' || state === 'suspect');
    const subject =
      hasAbsentPeer && unsynced.length > 1 ? `one of ${unsynced.join(', ')}` : unsynced.join(', ');
    reasons.push(`no other holder of ${subject} is linked, or a new copy is still incomplete`);
  }
  if (reasons.length === 0 && activeView) {
    reasons.push('a peer without a link to this one may differ, which "status --cluster" shows');
  }
  return reasons;
}
