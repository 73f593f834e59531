import type { PolicyChecker } from './checker.ts';
import { CounterChecker } from './counter.ts';
import { FwwChecker } from './fww.ts';
import { LwwChecker } from './lww.ts';
import { SetChecker } from './sets.ts';
import { SiblingsChecker } from './siblings.ts';

/** Creates one checker for each conflict policy of gossip buckets. */
export const createCheckers = (): readonly PolicyChecker[] => [
  new LwwChecker(),
  new FwwChecker(),
  new SiblingsChecker(),
  new CounterChecker(),
  new SetChecker(),
];
