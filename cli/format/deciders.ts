import type { Status } from '../../src/contract/schemas/status.ts';
import { formatList } from '../../src/reporting/format.ts';
import { formatName } from '../output.ts';

/** Returns one line that names the decider of each gossip bucket, or none if the peer has no link. */
export function formatDeciders({ buckets }: Pick<Status, 'buckets'>): string[] {
  const parts = Object.entries(buckets).flatMap(([bucket, { deciders }]) =>
    deciders ? `${formatList(deciders)} (${bucket})` : [],
  );
  return parts.length > 0 ? [formatName(`conditions are decided by: ${parts.join('; ')}`)] : [];
}
