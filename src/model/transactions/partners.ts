/*
 * The partners of a leader bucket are the other buckets of the transactions that it has prepared. A backup
 * must take a bucket and its partners at one consistent cut. See "Backups" in docs/internals/consensus.md.
 */
import type { BucketName } from '../base/ids.ts';
import type { Cell } from '../cell.ts';
import { isStoredName } from '../placement/stored-names.ts';
import { RESERVED_PREFIX } from '../policies/leader.ts';

/** The reserved key that lists the stored names of the partners. */
export const PARTNERS_KEY = `${RESERVED_PREFIX}partners`;

/** Parses the cell of `PARTNERS_KEY`. It may come from another peer, so invalid items are ignored. */
export function parsePartners([entry]: Cell): BucketName[] {
  const names: unknown = JSON.parse(entry?.value ?? '[]');
  return Array.isArray(names) ? names.filter(isStoredName) : [];
}
