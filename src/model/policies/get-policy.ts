import type { Policy, PolicyName } from './policy.ts';
import { counter } from './counter.ts';
import { fww } from './fww.ts';
import { lww } from './lww.ts';
import { record } from './record.ts';
import { set } from './set.ts';
import { siblings } from './siblings.ts';
import { leader } from './leader.ts';

const ALL: Readonly<Record<PolicyName, Policy>> = { lww, fww, siblings, counter, set, leader, record };

export const getPolicy = (name: PolicyName): Policy => ALL[name];
