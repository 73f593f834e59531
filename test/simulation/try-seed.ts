import { type DrawOptions, drawPlan } from './plan/draw.ts';
import { describePlan, type Plan } from './plan/plan.ts';
import { reduce } from './reduce-plan.ts';
import { type RunResult, type RunOptions, runPlan } from './run-plan.ts';
import { getViolationKind, getErrorMessage } from './violation.ts';

/** A violation that a seed produced. */
export interface SeedFailure {
  readonly seed: number;
  readonly kind: string;
  readonly message: string;
  /** The reduced plan, or the original plan if reduction was disabled. */
  readonly plan: Plan;
  readonly tries: number;
}

export type SeedResult =
  { readonly ok: true; readonly outcome: RunResult } | { readonly ok: false; readonly finding: SeedFailure };

/** Runs a plan and returns any violation instead of throwing. Reduces a failing plan for up to `reduceMs`. */
export function tryPlan(plan: Plan, reduceMs: number, options: RunOptions = {}): SeedResult {
  try {
    return { ok: true, outcome: runPlan(plan, options) };
  } catch (thrown) {
    const kind = getViolationKind(thrown);
    let message = getErrorMessage(thrown);
    const fails = (candidate: Plan): boolean => {
      try {
        runPlan(candidate, options);
        return false;
      } catch (error) {
        if (getViolationKind(error) !== kind) return false;
        message = getErrorMessage(error);
        return true;
      }
    };
    const now = (): number => performance.now();
    const reduced = reduceMs > 0 ? reduce(plan, fails, now, now() + reduceMs) : { plan, tries: 0 };
    return { ok: false, finding: { seed: plan.seed, kind, message, ...reduced } };
  }
}

export const trySeed = (seed: number, reduceMs: number, options: RunOptions & DrawOptions = {}): SeedResult =>
  tryPlan(drawPlan(seed, options), reduceMs, options);

/** Returns the command that replays a seed. */
const formatReplayCommand = (seed: number): string => `npm run simulate -- --from ${seed} --seeds 1 --again`;

/** Formats the violation, the replay command and the reduced plan. */
export const formatFailure = ({ seed, kind, message, plan, tries }: SeedFailure): string =>
  [
    `seed ${seed}: ${kind}: ${message}`,
    `replay: ${formatReplayCommand(seed)}`,
    `reduced to ${plan.actions.length} actions in ${tries} runs:`,
    describePlan(plan),
  ].join('\n');
