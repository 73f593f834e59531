import { BATCH_MUTANTS } from './mutants/batches.ts';
import { AMENDMENT_MUTANTS } from './mutants/amendments.ts';
import { CAUSAL_MUTANTS } from './mutants/causal.ts';
import { CORRUPTION_MUTANTS } from './mutants/corruption.ts';
import { DELTA_MUTANTS } from './mutants/deltas.ts';
import { IDEMPOTENCY_MUTANTS } from './mutants/idempotency.ts';
import type { Mutant } from './mutants/mutant.ts';
import { REPAIR_MUTANTS } from './mutants/repair.ts';
import { CONVERGENCE_MUTANTS } from './mutants/convergence.ts';
import { RETIRED_MUTANTS } from './mutants/past-writers.ts';
import { STORE_MUTANTS } from './mutants/stores.ts';
import { TOMBSTONE_MUTANTS } from './mutants/tombstones.ts';

/** All replication mutants. Each one breaks one rule. */
export const MUTANTS: readonly Mutant[] = [
  ...DELTA_MUTANTS,
  ...TOMBSTONE_MUTANTS,
  ...REPAIR_MUTANTS,
  ...CONVERGENCE_MUTANTS,
  ...CORRUPTION_MUTANTS,
  ...CAUSAL_MUTANTS,
  ...IDEMPOTENCY_MUTANTS,
  ...STORE_MUTANTS,
  ...BATCH_MUTANTS,
  ...AMENDMENT_MUTANTS,
  ...RETIRED_MUTANTS,
];
