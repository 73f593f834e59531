import { RumeurError } from '../base/errors.ts';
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
 * Separates the set's key from the member in a store key. A member may contain this character, but the set's
 * key must not.
 */
const SEPARATOR = '\u0000';
/** The value stored under a member's key while the member is in the set. */
export const PRESENT = 'true';

/**
 * An add-wins set CRDT. Each member is stored under its own key. Writing `true` adds the member, and a
 * tombstone removes it. A removal cancels only the additions that the removing peer has seen, so a concurrent
 * addition wins. Adding an existing member writes it again, so that it survives concurrent removals.
 */
export const set: Policy = {
  ...BASIC_CAPABILITIES,
  name: 'set',
  features: new Set(['sets']),
  storesSetMembers: true,
  superseder: 'newer',
  hasTooManySiblings,
  admit: createAdmit(supersedesCausally),

  prepare(cell, op, { vector }) {
    const put = asPut(op);
    const isAddOrRemove = put.value === PRESENT || put.value === null;
    if (!isAddOrRemove || !put.key.includes(SEPARATOR)) {
      throw new RumeurError(
        'UNSUPPORTED_BY_POLICY',
        `'${put.key}' cannot be set to a value: its bucket stores only sets`,
        { hint: 'use sadd and srem' },
      );
    }
    return prepareCausalWrite(cell, put, vector);
  },

  erase: eraseCausally,
  rewrite: rewriteCausalEntry,
};

/**
 * Returns the store key of a member of the set `key`.
 * @throws RumeurError `KEY_INVALID` if `key` contains U+0000
 */
export function toSetMemberKey(key: string, member: string): string {
  if (!key.includes(SEPARATOR)) return key + SEPARATOR + member;
  throw new RumeurError('KEY_INVALID', 'the key of a set must not contain U+0000', {
    hint: 'remove that character from the key; members may contain it',
  });
}

/**
 * The inverse of `toSetMemberKey`. If the separator is missing, the member is empty. Only a faulty peer writes
 * such keys.
 */
export function splitSetMemberKey(text: string): { key: string; member: string } {
  const at = text.indexOf(SEPARATOR);
  return at < 0 ? { key: text, member: '' } : { key: text.slice(0, at), member: text.slice(at + 1) };
}
