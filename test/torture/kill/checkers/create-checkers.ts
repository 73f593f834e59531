import type { PolicyChecker } from './checker.js';
import { CounterChecker } from './counter.js';
import { FwwChecker } from './fww.js';
import { LwwChecker } from './lww.js';
import { SetChecker } from './sets.js';
import { SiblingsChecker } from './siblings.js';

/** Creates one checker for each conflict policy of gossip buckets. */
export const createCheckers = (): readonly PolicyChecker[] => [
  new LwwChecker(),
  new FwwChecker(),
  new SiblingsChecker(),
  new CounterChecker(),
  new SetChecker(),
];
