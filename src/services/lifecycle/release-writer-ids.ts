import { waitAtMost } from '../../plumbing/async/abort.ts';
import type { Engine } from '../../runtime/engine.ts';

/** A stalled disk must not keep the peer from stopping. */
const MAX_RELEASE_WAIT_MS = 1_000;

/**
 * Hands the pooled writer ids to a neighbour. It never rejects, because a failure only loses the ids.
 * @param includesOwn whether this peer leaves for good. The caller must refuse new writes first.
 */
export async function releaseWriterIds(engine: Engine, includesOwn: boolean): Promise<void> {
  const release = async (): Promise<void> => {
    await engine.whenApplied();
    await engine.request({ kind: 'releaseWriterIds', includesOwn });
  };
  const settled = release().catch(() => undefined);
  await waitAtMost(settled, MAX_RELEASE_WAIT_MS);
}
