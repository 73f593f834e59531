import type { Propagation } from '../../src/contract/schemas/diagnostics.ts';
import { countHolders } from '../../src/reporting/health/bucket-checks.ts';
import { usePoll } from '../base/hooks.ts';
import type { PageProps } from '../base/route.ts';
import { judgeTracedWrite, type Outcome } from '../data/conflicts.ts';

/** The values are not shown, but the peer requires a limit of at least one byte. */
const MAX_VALUE_BYTES = 1;

const describeProgress = ({ bucket, version, key, replicas, unrecordedAt }: Propagation): string =>
  JSON.stringify([bucket, version, key, replicas, unrecordedAt]);

/** Finds out whether another write has taken the place of a write. It asks again whenever a listed write spreads. */
export function useOutcome(
  { client, clusterStatus }: PageProps,
  write: Propagation | undefined,
): Outcome | undefined {
  const load = async () => {
    if (!write?.key) return undefined;
    const { bucket, key, version } = write;
    const options = { bucket, raw: true, maxValueBytes: MAX_VALUE_BYTES } as const;
    const { value: explained } = await client.request('explain', [key], options);
    const holders = countHolders(clusterStatus, bucket);
    return { bucket, version, outcome: judgeTracedWrite(write, explained, clusterStatus.self, holders) };
  };
  const progress = write && [write, ...clusterStatus.writes].map(describeProgress).join();
  // If the bucket cannot be read, the headline says why.
  const { value } = usePoll(load, Infinity, [client, progress]);
  const isSameWrite = value?.version === write?.version && value?.bucket === write?.bucket;
  return isSameWrite ? value?.outcome : undefined;
}
