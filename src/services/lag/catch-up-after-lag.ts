import { setImmediate as nextTurn, setTimeout as sleep } from 'node:timers/promises';
import type { PeerVectors, WaitLimits } from '../../replica/core/inputs-and-effects.ts';
import type { Engine } from '../../runtime/engine.ts';
import { listMissingWrites } from '../cluster/missing-writes.ts';

/** How long a catch-up waits for new links. It leaves a part of the default deadline for the transfer. */
export const MAX_RELINK_WAIT_MS = 3_000;
/** How long a neighbour may be silent, as for a visible write. */
const MAX_SILENCE_MS = 1_000;
/** The vectors may be behind a long backlog. The limit is for a neighbour whose vectors do not fit in a message. */
const VECTOR_LIMITS = { idleMs: MAX_SILENCE_MS, withinMs: 60_000 };
/** After either limit, the catch-up checks whether the neighbours still respond. */
const WRITE_LIMITS = { idleMs: MAX_SILENCE_MS, withinMs: 10_000 };
/**
 * How long a catch-up waits for the neighbours that are far or in another zone. Their writes do not wait for this peer
 * by default, and their backlog may take hours.
 */
const MAX_FAR_WAIT_MS = 2_000;
/** How often a catch-up waits for writes that no link offers, such as those that a wrong clock has deferred. */
const MAX_FRUITLESS_WAITS = 3;
const POLL_MS = 20;
/** One round counts at most this much towards a wait, so that a further pause of this process does not use it up. */
const MAX_COUNTED_ROUND_MS = 250;

/**
 * Resolves when this peer has the writes that its neighbours have now, or when it cannot get them. It lasts as long
 * as a near neighbour responds, and has writes that this peer can fetch.
 * @param expectsLinks whether the stall may have closed all links. A neighbour may then have to dial this peer.
 * @param onAwaitingLinks called while the peer waits for links, which a long stall has closed
 * @throws the error in `Engine.failure`
 */
export async function catchUpAfterLag(
  engine: Engine,
  expectsLinks: boolean,
  onAwaitingLinks: () => void,
): Promise<void> {
  const isLinking = (): boolean => engine.inspector.measureCatchUp().isWaiting;
  let farDeadline = 0;
  let hadNeighbour = false;
  let waitedMs = 0;
  let maxWaitMs = expectsLinks ? MAX_RELINK_WAIT_MS : MAX_SILENCE_MS;
  let fruitlessWaits = 0;
  while (waitedMs < maxWaitMs) {
    const roundStartedAt = performance.now();
    // The wait for a first link must not use this time up, because a new link under load seems far.
    if (!hadNeighbour) farDeadline = roundStartedAt + MAX_FAR_WAIT_MS;
    const wasLinking = isLinking();
    const fetched = await engine.request({
      kind: 'fetchVectors',
      scope: 'neighbours',
      skipsSuspects: true,
      farWithinMs: Math.max(0, farDeadline - performance.now()),
      ...VECTOR_LIMITS,
    });
    const hasNeighbour = fetched.peers.length > 0;
    hadNeighbour ||= hasNeighbour;
    const near = await awaitFarWrites(engine, fetched.peers, farDeadline);
    const isCovered = await awaitWrites(engine, near, WRITE_LIMITS);
    if (!isCovered) {
      if (!engine.inspector.isBehind()) fruitlessWaits++;
      if (engine.inspector.canStore && fruitlessWaits < MAX_FRUITLESS_WAITS) continue;
    }
    if (!isCovered || fetched.silent.length > 0) return drainInbox(engine);
    // The old links of a partial view suffice, and after a failure it keeps gaining new ones.
    if (hasNeighbour && !expectsLinks && engine.inspector.isPartialView) return;
    const areLinksSettled = fetched.isComplete && !wasLinking && !isLinking();
    if (areLinksSettled && (hasNeighbour || !expectsLinks)) return;
    // A neighbour that has answered has nearly all writes, so the others get only one more second.
    if (hasNeighbour) maxWaitMs = Math.min(maxWaitMs, waitedMs + MAX_SILENCE_MS);
    onAwaitingLinks();
    await sleep(POLL_MS);
    waitedMs += Math.min(performance.now() - roundStartedAt, MAX_COUNTED_ROUND_MS);
  }
}

/** Waits for the writes of the far peers until the deadline. Returns the peers that were near before or afterwards. */
async function awaitFarWrites(
  engine: Engine,
  peers: readonly PeerVectors[],
  deadline: number,
): Promise<PeerVectors[]> {
  const isFar = ({ peer }: PeerVectors): boolean => engine.inspector.isDistantNeighbour(peer);
  const far = peers.filter(isFar);
  const withinMs = deadline - performance.now();
  if (withinMs > 0) await awaitWrites(engine, far, { idleMs: MAX_SILENCE_MS, withinMs });
  return peers.filter((peer) => !far.includes(peer) || !isFar(peer));
}

/** Returns whether the writes of these peers have arrived. */
async function awaitWrites(
  engine: Engine,
  peers: readonly PeerVectors[],
  limits: WaitLimits,
): Promise<boolean> {
  // A new copy serves no reads, and may need minutes.
  const serving = engine.inspector.listBuckets().filter(({ copy }) => copy === 'serving');
  const target = listMissingWrites(serving, peers);
  if (target.length === 0) return true;
  const { isCovered } = await engine.request({ kind: 'awaitCovered', target, ...limits });
  return isCovered;
}

/** Waits until the peer has handled what it has received. */
async function drainInbox(engine: Engine): Promise<void> {
  // The first turn may end an iteration of the event loop that has already polled the sockets.
  await nextTurn();
  await nextTurn();
  for (let waitedMs = 0; engine.hasBacklog && waitedMs < MAX_SILENCE_MS; waitedMs += POLL_MS) {
    await sleep(POLL_MS);
  }
}
