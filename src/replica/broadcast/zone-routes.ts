/**
 * Makes a write cross into each other zone once. The writer sends it to one gateway per zone, which sends
 * it to its zone. Plumtree handles all other links. See "Zones" in docs/internals/placement.md.
 */
import { canPush, isCrossZone, type Link } from '../../protocol/link-state.ts';
import type { BucketState } from '../core/bucket-state.ts';
import { activeLinks, type ReplicaCore } from '../core/replica-core.ts';
import type { Turn } from '../core/turn.ts';

/** A gateway in use is pinged at this interval, so that a slow or dead one is soon replaced. */
const GATEWAY_PING_MS = 1_000;
/** A congested or joining neighbour becomes the gateway only if its zone has no better one. */
const PENALTY_MS = 1_000;

const isMesh = ({ options, isPartialView }: ReplicaCore): boolean => options.discovery && !isPartialView;

/** Whether the link carries writes only if the neighbour is a gateway. The neighbour must be linked to its zone. */
export function isZoneRouted(core: ReplicaCore, link: Link): boolean {
  const { hello } = link;
  if (!hello || !isCrossZone(link)) return false;
  // A neighbour without an address may have no link to its gateway.
  if (hello.url === null) return false;
  // In a partial view, only the members of a zone form its ring.
  return core.isPartialView ? core.members.get(hello.peer) !== undefined : core.options.discovery;
}

/** Whether a neighbour in the local zone may be a gateway of a full mesh, which reaches the whole zone directly. */
export const isInOwnZone = (core: ReplicaCore, { zone, hello }: Link): boolean =>
  zone !== undefined && zone === hello?.zone && isMesh(core);

/**
 * Returns the links that must get a write regardless of the broadcast tree: the gateways for a local write,
 * and in a full mesh the local zone for a write from another zone.
 */
export function listZoneTargets(
  core: ReplicaCore,
  turn: Turn,
  bucket: BucketState,
  from: Link | undefined,
): Link[] {
  if (!from) return selectGateways(core, turn, bucket);
  // Only the peer through which a write enters the zone acts as its gateway.
  if (!isCrossZone(from)) return [];
  // A temporary peer is never a gateway.
  if (core.options.temporary) return [];
  return activeLinks(core).filter((link) => isInOwnZone(core, link));
}

function estimateDelayMs(link: Link, bucket: BucketState, now: number): number {
  const unansweredMs = link.ping ? now - link.ping.sentAt : 0;
  const rttMs = Math.max(link.rttMs ?? PENALTY_MS, unansweredMs);
  const isReady = canPush(link) && link.shared.get(bucket.name) !== 'joining';
  return isReady ? rttMs : rttMs + PENALTY_MS;
}

/** Returns the link to the fastest holder of the bucket in each other zone. */
function selectGateways(core: ReplicaCore, turn: Turn, bucket: BucketState): Link[] {
  const gateways = new Map<string | undefined, { link: Link; delayMs: number }>();
  for (const link of core.links.values()) {
    if (!isZoneRouted(core, link)) continue;
    if (link.closing || !link.shared.has(bucket.name)) continue;
    const zone = link.hello?.zone;
    const delayMs = estimateDelayMs(link, bucket, turn.now);
    const best = gateways.get(zone);
    if (!best || delayMs < best.delayMs) gateways.set(zone, { link, delayMs });
  }
  const links = [...gateways.values()].map(({ link }) => link);
  for (const link of links) {
    if (!link.ping && turn.now - link.pingSentAt >= GATEWAY_PING_MS) turn.emit({ kind: 'rttWanted', link });
  }
  return links;
}
