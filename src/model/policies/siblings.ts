import { BASIC_CAPABILITIES, type Policy, asPut } from './policy.ts';
import {
  createAdmit,
  eraseCausally,
  hasTooManySiblings,
  prepareCausalWrite,
  rewriteCausalEntry,
  supersedesCausally,
} from './causal-merge.ts';

/**
 * A multi-value register CRDT. It keeps all concurrent writes, including deletes, until a later write lists
 * them in its causal context. If the client sends no context, its write replaces all writes of the key that
 * this peer holds.
 */
export const siblings: Policy = {
  ...BASIC_CAPABILITIES,
  name: 'siblings',
  features: new Set(['siblings']),
  keepsSiblings: true,
  superseder: 'newer',
  hasTooManySiblings,
  admit: createAdmit(supersedesCausally),
  prepare(cell, op, { vector }) {
    const put = asPut(op);
    const content = prepareCausalWrite(cell, put, vector);
    if (!content) return undefined;
    return put.fromBackup ? { ...content, meta: { fromBackup: true } } : content;
  },
  erase: eraseCausally,
  rewrite: rewriteCausalEntry,
};
