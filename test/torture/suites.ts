import { clock } from './clock/suite.ts';
import { corruption } from './corruption/suite.ts';
import { faults } from './faults/suite.ts';
import { kill } from './kill/suite.ts';
import { power } from './power/suite.ts';
import type { Suite } from './run/suite.ts';

/** All suites, in the order in which they run. */
export const SUITES: readonly Suite[] = [faults, power, kill, corruption, clock];
