/** Finds the chains of admissions with which a peer proves its membership to another peer or to a client. */
import type { RecordOf } from './signed-record.ts';
import type { TrustState } from './trust-state.ts';

/** Returns the admissions of a shortest chain from one of `starts` to `goal`, or `undefined` if there is none. */
export function findAdmissionPath(
  state: TrustState,
  starts: readonly string[],
  goal: string,
): string[] | undefined {
  const reached = new Map<string, RecordOf<'admit'> | undefined>(starts.map((key) => [key, undefined]));
  // Breadth-first search. The iteration also visits the keys that it adds.
  for (const key of reached.keys()) {
    if (reached.has(goal)) break;
    for (const admission of state.listAdmissionsBy(key)) {
      const { subject } = admission.statement;
      if (!reached.has(subject)) reached.set(subject, admission);
    }
  }
  if (!reached.has(goal)) return undefined;
  const path: string[] = [];
  for (let step = reached.get(goal); step; step = reached.get(step.by)) path.push(step.json);
  return path.reverse();
}

/** Returns the admissions that lead to `to`, from `from` or else from a key that has admitted `from`. */
export function findPeerPath(state: TrustState, from: string, to: string): string[] {
  const direct = findAdmissionPath(state, [from], to);
  // Admissions are mutual, so `from` knows its inviters, even if it left before it could send its own records.
  return direct ?? findAdmissionPath(state, state.listAdmitters(from), to) ?? [];
}
