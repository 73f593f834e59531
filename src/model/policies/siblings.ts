import { BASIC_CAPABILITIES, type Policy, asPut } from './policy.js';
import {
  createAdmit,
  hasTooManySiblings,
  prepareCausalWrite,
  rewriteCausalEntry,
  supersedesCausally,
} from './causal.js';

/**
 * Concurrent writes are all kept, deletes among them, until a write that has seen them replaces them. Without a
 * context of its client a write has seen what this replica holds.
 */
export const siblings: Policy = {
  ...BASIC_CAPABILITIES,
  name: 'siblings',
  features: new Set(['siblings']),
  keepsSiblings: true,
  superseder: 'newer',
  hasTooManySiblings,
  admit: createAdmit(supersedesCausally),
  prepare: (cell, op, { vector }) => prepareCausalWrite(cell, asPut(op), vector),
  rewrite: rewriteCausalEntry,
};
