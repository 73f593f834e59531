import { RumeurError } from '../../model/base/errors.ts';
import type { NamedPeer } from '../../protocol/messages.ts';
import type { Engine } from '../../runtime/engine.ts';
import { waitAtMost } from '../../plumbing/async/abort.ts';

/** How long a leaving peer waits for a neighbour to receive its writes, in milliseconds. */
const MAX_NEIGHBOUR_WAIT_MS = 500;
/** A nearby neighbour responds within this time, unless it is frozen. */
const RESPONSE_WAIT_MS = 100;

interface DiskConfirmation {
  /**
   * Which members may confirm a write by an earlier announcement. `linked` excludes offline members, which
   * may never return.
   */
  readonly members: 'all' | 'linked';
  readonly withinMs: number;
}

/**
 * Passes on the writes of a peer that leaves. It waits briefly until a neighbour has received them, so that
 * their sessions can continue there.
 * @param onDisk also requires that another member has the writes on disk. The caller must refuse new writes
 *   first.
 * @throws RumeurError `QUORUM_NOT_REACHED`, only with `onDisk`. `details.atRisk` counts the unconfirmed writes.
 */
export async function handOver(engine: Engine, onDisk?: DiskConfirmation): Promise<void> {
  await engine.whenApplied();
  await waitForNeighbour(engine);
  if (onDisk) await waitForDisk(engine, onDisk);
}

async function waitForNeighbour(engine: Engine): Promise<void> {
  const { inspector } = engine;
  // The round trip also shows a lender which neighbours are stopping too, and cannot take its pool.
  if (inspector.counters.writes === 0 && inspector.listPooledWriterIds().length === 0) return;
  const deadline = performance.now() + MAX_NEIGHBOUR_WAIT_MS;
  while (inspector.linkCount > 0 && performance.now() < deadline) {
    // A link delivers messages in order, so a response also confirms the writes that were sent earlier.
    await waitAtMost(askNeighbours(engine), deadline - performance.now());
    if (inspector.hasPassedOnWrites()) return;
    if (inspector.resources().readOnly) return;
  }
}

/**
 * Waits for a response from each neighbour that is not a suspect. It never rejects.
 * @returns the neighbours that have not responded
 */
export async function askNeighbours(
  engine: Engine,
  withinMs = RESPONSE_WAIT_MS,
): Promise<readonly NamedPeer[]> {
  try {
    const { silent } = await engine.request({
      kind: 'fetchVectors',
      scope: 'neighbours',
      skipsSuspects: true,
      withinMs,
    });
    return silent;
  } catch {
    // The replica has failed, so it has no links.
    return [];
  }
}

async function waitForDisk(engine: Engine, { members, withinMs }: DiskConfirmation): Promise<void> {
  await engine.whenApplied();
  const confirmations = engine.inspector.listUnannouncedWrites(members).map(async ({ bucket, dots }) => {
    if (engine.failure) return dots.count();
    // This peer no longer acknowledges writes, so the one acknowledgement comes from another member.
    const request = { kind: 'confirm', bucket, dots, wanted: 1, withinMs } as const;
    const reply = await engine.request(request).catch(() => undefined);
    return reply?.isReached ? 0 : dots.count();
  });
  const unconfirmedCounts = await Promise.all(confirmations);
  const atRisk = unconfirmedCounts.reduce((sum, count) => sum + count, 0);
  if (atRisk === 0) return;
  const noun = atRisk === 1 ? 'write' : 'writes';
  throw new RumeurError(
    'QUORUM_NOT_REACHED',
    `handover failed: no permanent member has confirmed ${atRisk} ${noun} of this peer`,
    {
      hint: 'these writes may exist only at this peer. If it stores its data on disk, keep the data directory, and run the peer until it reaches a permanent member',
      details: { atRisk },
    },
  );
}
