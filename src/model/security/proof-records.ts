/**
 * Finds the replaced records that membership proofs still need. A client trusts only what its anchor has signed.
 * Until the anchor has adopted the local checkpoint, the chain to that checkpoint may need older admissions.
 * Peers with the same records choose the same chains.
 */
import { getOrCreate } from '../base/collections.js';
import {
  findUsableCheckpoint,
  getClientCutoff,
  listCurrentAdmissions,
  listUsableOldAdmissions,
} from './admission-paths.js';
import { listSettledAdmins } from './checkpoint.js';
import type { RecordOf, SignedRecord } from './signed-record.js';
import type { TrustState } from './trust-state.js';

/** A longer chain does not fit in a proof. The chain of a key that never adopts must not grow for ever. */
const MAX_CHAIN_STEPS = 4096;

/** Each end of a step is a key or the id of a checkpoint. */
interface Step {
  readonly from: string;
  readonly to: string;
  /** Set if the step needs an admission up to the cutoff. */
  readonly oldAdmission?: SignedRecord;
}

/** Finds the old admissions of one chain from each known key, and the evictions of the forgotten keys in them. */
export function findProofRecords(state: TrustState): Set<SignedRecord> {
  const needed = new Set<SignedRecord>();
  if (!state.checkpoint) return needed;
  const signers = [...state.all('admit'), ...state.all('presence')].map(({ by }) => by);
  const keys = [...new Set(signers)].sort();
  for (const [cutoff, anchors] of groupAnchorsByCutoff(state, keys)) {
    const nextSteps = findNextSteps(listSteps(state, keys, cutoff), state.checkpoint.statement.subject);
    // The iteration also visits the keys that it adds.
    const onChains = new Set(anchors);
    for (const key of onChains) {
      const step = nextSteps.get(key);
      if (!step) continue;
      onChains.add(step.to);
      if (step.oldAdmission) needed.add(step.oldAdmission);
      // A client refuses a chain through a pinned key, unless the proof shows the eviction.
      for (const eviction of state.listForgottenEvictions(key)) needed.add(eviction);
    }
  }
  return needed;
}

/** Groups the known keys that lack the local checkpoint. */
function groupAnchorsByCutoff(state: TrustState, keys: readonly string[]): Map<number, string[]> {
  const groups = new Map<number, string[]>();
  for (const key of keys) {
    const cutoff = getClientCutoff(state, key);
    if (cutoff < state.cutoff && state.wasAdmitted(key)) getOrCreate(groups, cutoff, () => []).push(key);
  }
  return groups;
}

/** Lists the steps that a client with this cutoff accepts. */
function listSteps(state: TrustState, keys: readonly string[], cutoff: number): Step[] {
  const isAccepted = ({ statement: { role, at = 0 } }: RecordOf<'admit'>): boolean =>
    role === undefined && at > cutoff;
  const steps: Step[] = [];
  for (const from of keys) {
    const adopted = findUsableCheckpoint(state, from, cutoff);
    if (adopted) steps.push({ from, to: adopted.subject });
    for (const { statement } of listCurrentAdmissions(state, from).filter(isAccepted)) {
      steps.push({ from, to: statement.subject });
    }
    for (const oldAdmission of listUsableOldAdmissions(state, from).filter(isAccepted)) {
      steps.push({ from, to: oldAdmission.statement.subject, oldAdmission });
    }
  }
  for (const [from, checkpoint] of state.checkpoints) {
    for (const to of listSettledAdmins(checkpoint)) steps.push({ from, to });
  }
  return steps;
}

/** Searches backwards from `goal`, and returns the next step towards it from each key and checkpoint. */
function findNextSteps(steps: readonly Step[], goal: string): Map<string, Step> {
  const stepsTo = new Map<string, Step[]>();
  for (const step of steps) getOrCreate(stepsTo, step.to, () => []).push(step);
  const distances = new Map([[goal, 0]]);
  const nextSteps = new Map<string, Step>();
  const extend = (isAllowed: (step: Step) => boolean): void => {
    for (const [to, distance] of distances) {
      if (distance >= MAX_CHAIN_STEPS) continue;
      for (const step of stepsTo.get(to) ?? []) {
        if (distances.has(step.from) || !isAllowed(step)) continue;
        distances.set(step.from, distance + 1);
        nextSteps.set(step.from, step);
      }
    }
  };
  // A key that has a chain of current records keeps no old ones.
  extend(({ oldAdmission }) => oldAdmission === undefined);
  extend(() => true);
  return nextSteps;
}
