/** Finds the chains of records with which a peer proves its membership to another peer or to a client. */
import { type CheckpointStatement, listSettledAdmins } from './checkpoint.js';
import type { RecordOf } from './signed-record.js';
import type { TrustState } from './trust-state.js';

type Admission = RecordOf<'admit'>;

/** One step of a chain. It is an admission, or a presence record together with the checkpoint that it names. */
interface Step {
  readonly from: string;
  readonly to: string;
  readonly json: string;
  readonly checkpoint?: CheckpointStatement;
}

/** Returns the admissions that lead to `to`, from `from` or else from an admin that `from` knows. */
export function findPeerPath(state: TrustState, from: string, to: string): string[] {
  const listSteps = (key: string): Step[] =>
    toAdmissionSteps(state, listCurrentAdmissions(state, key), to, -1);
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
  const cutoff = getClientCutoff(state, anchor);
  const search = (listAdmissions: (key: string) => Admission[]): Step[] | undefined => {
    const visited = new Set<CheckpointStatement>();
    const listCheckpointSteps = (from: string): Step[] => {
      const checkpoint = findUsableCheckpoint(state, from, cutoff);
      if (!checkpoint || visited.has(checkpoint)) return [];
      visited.add(checkpoint);
      const json = state.presences.get(from)?.json ?? '';
      return listSettledAdmins(checkpoint).map((admin) => ({ from, to: admin, json, checkpoint }));
    };
    return findShortest([anchor], to, (key) => [
      ...toAdmissionSteps(state, listAdmissions(key), to, cutoff),
      ...listCheckpointSteps(key),
    ]);
  };
  const path = search((key) => listCurrentAdmissions(state, key));
  if (path) return path;
  // The anchor may lack the local checkpoint.
  return search((key) => [...listCurrentAdmissions(state, key), ...listUsableOldAdmissions(state, key)]);
}

/** The client refuses what is older than the checkpoint that the anchor had when it printed the fingerprint. */
export const getClientCutoff = (state: TrustState, anchor: string): number =>
  state.findCheckpointOf(anchor)?.cutoff ?? -1;

/** Returns the checkpoint that a key has adopted, if a client with this cutoff accepts the step to it. */
export function findUsableCheckpoint(
  state: TrustState,
  key: string,
  cutoff: number,
): CheckpointStatement | undefined {
  const checkpoint = state.findCheckpointOf(key);
  if (!checkpoint || checkpoint.cutoff < cutoff) return undefined;
  return state.keepsAdoption(key, checkpoint.subject) ? checkpoint : undefined;
}

export function listCurrentAdmissions(state: TrustState, by: string): Admission[] {
  const isForgotten = state.checkpoint !== undefined && !state.wasAdmitted(by);
  if (isForgotten) return [];
  return state.listAdmissionsBy(by).filter((record) => state.isFollowed(record));
}

/** Lists the stored admissions up to the cutoff that no eviction voids. A client with an older cutoff accepts them. */
export function listUsableOldAdmissions(state: TrustState, by: string): Admission[] {
  const evictions = state.listForgottenEvictions(by);
  return state.listOldAdmissionsBy(by).filter((record) => {
    if (evictions.length === 0) return state.isFollowed(record);
    return evictions.every(({ statement }) => statement.kept.includes(record.statement.subject));
  });
}

function toAdmissionSteps(
  state: TrustState,
  admissions: readonly Admission[],
  goal: string,
  cutoff: number,
): Step[] {
  const endsAtMember = state.getRole(goal) !== 'admin';
  const usable = admissions.filter(({ statement: { subject, role, at = 0 } }) => {
    if (at <= cutoff) return false;
    // A chain passes only through admins.
    return role === undefined || (subject === goal && endsAtMember);
  });
  return usable.map(({ by, statement, json }) => ({ from: by, to: statement.subject, json }));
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
