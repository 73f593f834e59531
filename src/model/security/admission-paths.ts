/** Finds the chains of records with which a peer proves its membership to another peer or to a client. */
import { type CheckpointStatement, listSettledAdmins } from './checkpoint.js';
import type { TrustState } from './trust-state.js';

/** One step of a chain. It is an admission, or a presence record together with the checkpoint that it names. */
interface Step {
  readonly from: string;
  readonly to: string;
  readonly json: string;
  readonly checkpoint?: CheckpointStatement;
}

/** Returns the admissions that lead to `to`, from `from` or else from an admin that `from` knows. */
export function findPeerPath(state: TrustState, from: string, to: string): string[] {
  const listSteps = (key: string): Step[] => listAdmissionSteps(state, key, to, -1);
  // Admissions are mutual, so `from` knows its inviters, even if it left before it could send its own records.
  const admissions = state.all('admit').filter(({ statement }) => statement.subject === from);
  const inviters = admissions.map(({ by }) => by).filter((key) => state.getRole(key) === 'admin');
  const settled = state.checkpoint ? listSettledAdmins(state.checkpoint.statement) : [];
  for (const starts of [[from], inviters, settled]) {
    const path = findShortest(starts, to, listSteps);
    if (path) return path.map(({ json }) => json);
  }
  return [];
}

/** Returns the steps from the anchor of a cluster fingerprint to `to`, or `undefined` if there are none. */
export function findClientPath(state: TrustState, anchor: string, to: string): Step[] | undefined {
  // The client refuses what is older than the checkpoint that the anchor had when it printed the fingerprint.
  const cutoff = state.findCheckpointOf(anchor)?.cutoff ?? -1;
  const { evictions } = state;
  const visited = new Set<CheckpointStatement>();
  const listCheckpointSteps = (from: string): Step[] => {
    const checkpoint = state.findCheckpointOf(from);
    if (!checkpoint || checkpoint.cutoff < cutoff || visited.has(checkpoint)) return [];
    const isVoid = evictions.some(
      (eviction) => eviction.subject === from && !state.listKnownKept(eviction).includes(checkpoint.subject),
    );
    if (isVoid) return [];
    visited.add(checkpoint);
    const json = state.presences.get(from)?.json ?? '';
    return listSettledAdmins(checkpoint).map((admin) => ({ from, to: admin, json, checkpoint }));
  };
  return findShortest([anchor], to, (key) => [
    ...listAdmissionSteps(state, key, to, cutoff),
    ...listCheckpointSteps(key),
  ]);
}

function listAdmissionSteps(state: TrustState, from: string, goal: string, cutoff: number): Step[] {
  const endsAtMember = state.getRole(goal) !== 'admin';
  const usable = state.listAdmissionsBy(from).filter((record) => {
    const { subject, role, at = 0 } = record.statement;
    if (at <= cutoff || !state.isFollowed(record)) return false;
    // A chain passes only through admins.
    return role === undefined || (subject === goal && endsAtMember);
  });
  return usable.map(({ statement, json }) => ({ from, to: statement.subject, json }));
}

function findShortest(
  starts: readonly string[],
  goal: string,
  listSteps: (from: string) => Step[],
): Step[] | undefined {
  const reached = new Map<string, Step | undefined>(starts.map((key) => [key, undefined]));
  // Breadth-first search. The iteration also visits the keys that it adds.
  for (const key of reached.keys()) {
    if (reached.has(goal)) break;
    for (const step of listSteps(key)) {
      if (!reached.has(step.to)) reached.set(step.to, step);
    }
  }
  if (!reached.has(goal)) return undefined;
  const path: Step[] = [];
  for (let step = reached.get(goal); step; step = reached.get(step.from)) path.unshift(step);
  return path;
}
