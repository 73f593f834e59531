import { isSystemBucket } from '../../model/system-buckets.js';
import type { Bucket } from '../../replica/core/bucket.js';
import type { Core } from '../../replica/core/core.js';
import type { Link } from '../../protocol/link.js';

/** Returns the buckets of the config, without the system buckets. */
export const listUserBuckets = ({ buckets }: Core): Bucket[] =>
  [...buckets.values()].filter(({ name }) => !isSystemBucket(name));

/** Those of them that are not replicated over a link, and why; nothing where all are. */
export function describeRefusedBuckets(link: Link): { refused?: Record<string, string> } {
  const refused = [...link.refused].filter(([name]) => !isSystemBucket(name));
  return refused.length > 0 ? { refused: Object.fromEntries(refused) } : {};
}
