import type { PlanAction, Plan } from './plan/plan.ts';

export interface Reduction {
  readonly plan: Plan;
  /** How many plans were tried. */
  readonly tries: number;
}

/**
 * Shrinks a failing plan by delta debugging (Zeller and Hildebrandt, 2002). It removes progressively smaller
 * groups of actions, and then unused peers.
 * @param fails returns whether a plan still produces the same violation
 * @param now returns the current time in milliseconds
 * @param until the deadline, at which the smallest plan found so far is returned
 */
export function reduce(
  plan: Plan,
  fails: (plan: Plan) => boolean,
  now: () => number,
  until: number,
): Reduction {
  let tries = 0;
  const isLate = (): boolean => now() >= until;
  const stillFails = (candidate: Plan): boolean => {
    tries++;
    return fails(candidate);
  };
  let best = plan;
  let parts = 2;
  while (best.actions.length > 1 && !isLate()) {
    const smaller = firstThatFails(best, parts, stillFails, isLate);
    if (smaller) {
      best = smaller;
      parts = Math.max(2, parts - 1);
    } else if (parts >= best.actions.length) {
      break;
    } else {
      parts = Math.min(best.actions.length, parts * 2);
    }
  }
  while (!isLate()) {
    const fewer = withoutLastPeer(best);
    if (!fewer || !stillFails(fewer)) break;
    best = fewer;
  }
  return { plan: best, tries };
}

/**
 * Splits the actions into `parts` groups and tries removing each group in turn. Returns the first smaller
 * plan that still fails.
 */
function firstThatFails(
  plan: Plan,
  parts: number,
  fails: (plan: Plan) => boolean,
  isLate: () => boolean,
): Plan | undefined {
  const { actions } = plan;
  const size = Math.ceil(actions.length / parts);
  // Start with the last group of actions. That group is the least likely to matter, because a run stops at
  // the first violation.
  for (let from = (parts - 1) * size; from >= 0; from -= size) {
    if (isLate()) return undefined;
    const candidate = { ...plan, actions: [...actions.slice(0, from), ...actions.slice(from + size)] };
    if (candidate.actions.length < actions.length && fails(candidate)) return candidate;
  }
  return undefined;
}

/** Removes the last peer, unless an action refers to it. */
function withoutLastPeer(plan: Plan): Plan | undefined {
  const { peers } = plan.setup;
  const last = peers.length - 1;
  if (last < 2 || plan.actions.some((action) => refersToPeer(action, last))) return undefined;
  return { ...plan, setup: { ...plan.setup, peers: peers.slice(0, last) } };
}

function refersToPeer(action: PlanAction, index: number): boolean {
  if (action.do === 'join') return true;
  if (action.do === 'cut') return action.directions.some((way) => way.some((peer) => peer >= index));
  if ('other' in action && action.other >= index) return true;
  return 'peer' in action && action.peer >= index;
}
