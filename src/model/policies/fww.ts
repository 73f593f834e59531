import { RumeurError } from '../base/errors.ts';
import { compareEntries } from '../entry.ts';
import { BASIC_CAPABILITIES, type Policy, asPut, rejectContext } from './policy.ts';

/** A first-writer-wins register CRDT. The oldest write wins, and a key cannot be overwritten or deleted. */
export const fww: Policy = {
  ...BASIC_CAPABILITIES,
  name: 'fww',
  superseder: 'older',

  admit([current], next) {
    const isOldest = !current || compareEntries(next, current) < 0;
    return isOldest ? [next] : undefined;
  },

  prepare(cell, op) {
    const put = asPut(op);
    rejectContext(put);
    const { key, value } = put;
    if (value === null) {
      throw new RumeurError(
        'UNSUPPORTED_BY_POLICY',
        `'${key}' cannot be deleted: the bucket is first-writer-wins`,
        {
          hint: 'store keys that you need to delete in a bucket with another policy',
        },
      );
    }
    // Reject the write if the key has any entry, even a damaged tombstone. The existing entry is older, so it
    // would win over the new write.
    if (cell.length > 0) {
      throw new RumeurError(
        'EXISTS',
        `'${key}' already exists and cannot be overwritten: the bucket is first-writer-wins`,
        {
          hint: 'choose another key, or use a bucket with another policy',
        },
      );
    }
    return { value };
  },

  rewrite: ({ value }) => ({ value }),
};
