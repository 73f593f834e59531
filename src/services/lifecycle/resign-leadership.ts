import { waitAtMost } from '../../plumbing/async/abort.ts';
import { pollUntil } from '../../plumbing/async/poll-until.ts';
import type { Engine } from '../../runtime/engine.ts';
import type { ConsensusService } from '../consensus/consensus-service.ts';
import { askNeighbours } from './handover.ts';

/** Allows two round trips on the slowest supported link. A frozen neighbour must not delay the stop further. */
const MAX_RESIGN_WAIT_MS = 2_500;
const POLL_MS = 5;
/** A neighbour with such a round trip has had ample time for its first response. */
const NEARBY_RTT_MS = 25;

/**
 * Steps down in every bucket that this peer leads, so that no forwarded write is left with an unknown outcome.
 * Call it before the links close. It never rejects.
 */
export async function resignLeadership(engine: Engine, consensus: ConsensusService): Promise<void> {
  const leadsNoBucket = (): boolean =>
    consensus.buckets.values().every(({ state }) => state.leadership.role !== 'leader');
  if (engine.failure || engine.inspector.linkCount === 0 || leadsNoBucket()) return;
  const deadline = performance.now() + MAX_RESIGN_WAIT_MS;
  engine.enqueue({ kind: 'resign' });
  await pollUntil(leadsNoBucket, { intervalMs: POLL_MS, timeoutMs: MAX_RESIGN_WAIT_MS });
  // A neighbour stops forwarding when it learns of the step-down, so its response follows its last command.
  await waitAtMost(waitForResponses(engine), Math.max(0, deadline - performance.now()));
}

async function waitForResponses(engine: Engine): Promise<void> {
  const silent = await askNeighbours(engine);
  const mayStillRespond = silent.some(({ peer }) => !engine.inspector.isQuietNearby(peer, NEARBY_RTT_MS));
  if (mayStillRespond) await askNeighbours(engine, MAX_RESIGN_WAIT_MS);
}
