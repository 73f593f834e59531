import type { BucketInfo } from '../src/contract/types/status.js';

/** "1,200", or "1,200 (3 in conflict)". */
export const formatKeyCount = ({ keys, conflicts }: BucketInfo): string =>
  keys.toLocaleString('en-US') +
  (conflicts === undefined ? '' : ` (${conflicts.toLocaleString('en-US')} in conflict)`);
