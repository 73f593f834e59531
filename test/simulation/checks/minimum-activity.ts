import type { Plan } from '../plan/plan.ts';
import { Violation } from '../violation.ts';

/** Minimum fraction of the requested writes that running peers must accept. */
const MIN_ACCEPTED_SHARE = 0.15;

const WRITES: ReadonlySet<string> = new Set(['set', 'incr', 'sadd']);

/**
 * Fails a run that did too little to be meaningful. The run must have made writes, checked them and used the
 * network.
 */
export function checkWork({ actions, setup }: Plan, tally: ReadonlyMap<string, number>): void {
  const requested = [...WRITES].reduce((sum, name) => sum + (tally.get(name) ?? 0), 0);
  // Some setups reject many writes. A peer rejects writes if it has a different policy or a wrong clock, and
  // an `fww` bucket accepts only one write per key.
  const hasMixedPolicies = setup.peers.some(({ policies }) => Object.keys(policies).length > 0);
  const isAppendOnly = Object.values(setup.policies).every((policy) => policy === 'fww');
  const mayRefuse = hasMixedPolicies || isAppendOnly || tally.has('skew');
  const min = mayRefuse ? 0 : Math.floor(requested * MIN_ACCEPTED_SHARE);
  requireCount(tally, 'writes', min);
  // If the same version may have been assigned to different writes, the observer stops checking the stored
  // keys. No minimum number of checks is required in that case.
  const isTainted = actions.some((action) => action.do === 'restore' && action.unnoticed);
  requireCount(tally, 'cells', isTainted ? 0 : min);
  requireCount(tally, 'coverage', setup.peers.length);
  if (actions.length > 0 && setup.peers.length > 1) requireCount(tally, 'hello', 2);
}

function requireCount(tally: ReadonlyMap<string, number>, what: string, min: number): void {
  const done = tally.get(what) ?? 0;
  if (done < min) throw new Violation('idle', `${what} occurred ${done} times; expected at least ${min}`);
}
