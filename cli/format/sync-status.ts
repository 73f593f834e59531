import type { BucketLag, PeerSync, Status } from '../../src/contract/schemas/status.ts';
import { CATALOG_BUCKET, TRUST_BUCKET, WRITERS_BUCKET } from '../../src/model/base/ids.ts';
import { formatCompleteUpTo } from '../../src/reporting/format-completeness.ts';
import { formatWriteWaits } from '../../src/reporting/format-write-waits.ts';
import { formatName } from '../output.ts';
import { colors } from './colors.ts';
import { type TableCell, formatPeerState, formatTable } from './table.ts';
import { formatElapsed, formatNumber, pluralize } from '../../src/reporting/format.ts';

/** Whether the peer knows other peers, but none of them responds. */
export function isOffline({ peers, unreachedSeeds = [], inSync }: Status): boolean {
  if (inSync || peers.length + unreachedSeeds.length === 0) return false;
  return !peers.some(({ state }) => state === 'connected');
}

/** Lists the members that do not respond. */
export const listUnreachableMembers = ({ peers }: Status): PeerSync[] =>
  peers.filter(
    ({ state, completeUpTo }) => completeUpTo !== undefined && (state === 'suspect' || state === 'down'),
  );

/** Formats whether the peers are in sync, and how many are connected. */
export function formatSyncSummary(status: Status): string {
  const { inSync, notReady, peers, unreachedSeeds = [], activeView } = status;
  const known = peers.length + unreachedSeeds.length;
  if (known === 0) return 'alone: no other peer is known';
  const connected = peers.filter(({ state }) => state === 'connected').length;
  const unsynced = isOffline(status) ? 'offline' : 'not in sync';
  const problem = notReady ? 'not ready' : unsynced;
  const verdict = inSync ? colors.green('in sync') : colors.yellow(problem);
  const others = known === 1 ? 'peer' : 'peers';
  if (connected === 0) return `${verdict}, none of ${known} known ${others} connected`;
  return `${verdict}, ${connected} of ${known} other ${others} connected${formatLinkTarget(connected, activeView)}`;
}

/** Returns the line that says for which peers a write waits, or nothing at a lone peer. */
export function formatWriteWaitLines({ writeWaits }: Status): string[] {
  return writeWaits ? [formatName(`writes wait for ${formatWriteWaits(writeWaits).join('; ')}`)] : [];
}

/**
 * Formats a note about how many connections the local peer aims to keep. In a partial view, the local peer
 * connects to only a subset of the cluster, and the note explains why some peers are not connected.
 */
function formatLinkTarget(connected: number, wanted: Status['activeView']): string {
  if (!wanted) return '';
  const { min, max } = wanted;
  if (connected >= min) return ', which is enough links (gossip.activeViewSize)';
  const target = min === max ? min : `${min} to ${max}`;
  return `; the target is ${target} links (gossip.activeViewSize)`;
}

/** Formats a table of the other peers. Returns an empty string if no peer is known. */
export function formatPeersTable({ peers, unreachedSeeds = [] }: Status): string {
  if (peers.length + unreachedSeeds.length === 0) return '';
  const hasZones = peers.some(({ zone }) => zone);
  const zoneColumn = (cell: string): string[] => (hasZones ? [cell] : []);
  const hasMembers = peers.some(({ completeUpTo }) => completeUpTo !== undefined);
  const timeColumn = (cell: string): string[] => (hasMembers ? [cell] : []);
  const rows: TableCell[][] = peers.map((peer) => [
    peer.url ?? '-',
    peer.name ?? '-',
    ...zoneColumn(peer.zone ?? '-'),
    peer.id,
    formatPeerState(peer.state),
    ...formatLagCells(peer),
    ...timeColumn(formatCompleteUpTo(peer.completeUpTo)),
  ]);
  const seeds: TableCell[][] = unreachedSeeds.map(({ url, state }) => [
    url,
    '-',
    ...zoneColumn('-'),
    '-',
    formatPeerState(state),
    '',
    '',
    ...timeColumn(''),
  ]);
  const head = [
    'peer',
    'name',
    ...zoneColumn('zone'),
    'id',
    'state',
    'missing here',
    'missing there',
    ...timeColumn('complete up to'),
  ];
  return formatTable(head, [...rows, ...seeds]).trimEnd();
}

/** Returns whether the lag of a remote peer is known. */
const hasLagReport = ({ traffic, asOf }: PeerSync): boolean => traffic !== undefined || asOf !== undefined;

function formatLagCells(peer: PeerSync): [missingHere: string, missingThere: string] {
  if (!hasLagReport(peer)) return ['', ''];
  // A member that is cut off may go on writing.
  const isOpenEnded = peer.completeUpTo !== undefined && peer.asOf !== undefined && peer.behind === 0;
  return [isOpenEnded ? 'unknown' : formatWrites(peer.behind), formatMissingThere(peer)];
}

/** Unconfirmed writes may or may not have arrived, so they turn the count into a range. */
function formatMissingThere({ ahead, unconfirmed = 0, asOf }: PeerSync): string {
  if (unconfirmed === 0) return formatAhead(ahead, asOf);
  if (ahead === 0) return formatUpperBound(unconfirmed);
  return `${formatNumber(ahead)} to ${formatWrites(ahead + unconfirmed)}`;
}

/** A peer announces its state rarely, so it may have received many writes since. */
const formatAhead = (ahead: number, asOf: PeerSync['asOf']): string =>
  asOf?.by === 'announcement' && ahead > 0 ? formatUpperBound(ahead) : formatWrites(ahead);

const SYSTEM_LABELS = new Map<string, string>([
  [CATALOG_BUCKET, 'bucket definitions'],
  [TRUST_BUCKET, 'members and tokens'],
  [WRITERS_BUCKET, 'writer tables and backup schedule'],
]);

/**
 * Returns lines that report three things: unresponsive peers, buckets that are not replicated, and each
 * peer's replication lag per bucket.
 */
export function formatLagLines({ peers }: Status, now: number): string[] {
  return peers.filter(hasLagReport).flatMap((peer) => {
    const name = peer.url ?? peer.id;
    const lags = Object.entries(peer.buckets).map(([bucket, lag]) => {
      const label = SYSTEM_LABELS.get(bucket) ?? `bucket ${bucket}`;
      return `${name}, ${label}: ${formatLag(peer, lag)}${formatAge(peer, lag, now)}`;
    });
    const mismatches = Object.entries(peer.refused ?? {}).map(([bucket, why]) =>
      colors.yellow(`${name}, bucket ${bucket}: not replicated, ${why}`),
    );
    return [...lags, ...formatUnresponsive(name, peer), ...mismatches];
  });
}

function formatLag({ asOf }: PeerSync, { behind, ahead }: BucketLag): string {
  const parts: string[] = [];
  if (behind > 0) parts.push(`${formatWrites(behind)} missing here`);
  if (ahead > 0) parts.push(`${formatAhead(ahead, asOf)} missing there`);
  return parts.join(', ');
}

function formatAge({ asOf }: PeerSync, { since }: BucketLag, now: number): string {
  if (asOf) {
    const ago = `${formatElapsed(now - asOf.at)} ago`;
    return asOf.by === 'link' ? `; its link closed ${ago}` : `; it announced its state ${ago}`;
  }
  // The lag may have begun before the current link, or before the comparison that found it.
  return since === null ? '' : `, for at least ${formatElapsed(now - since)}`;
}

function formatUnresponsive(name: string, { unconfirmed = 0, asOf }: PeerSync): string[] {
  if (unconfirmed === 0) return [];
  const silence = asOf ? 'stopped responding before its link closed' : 'is not responding';
  const counted = 'counting all since its last answer to a ping, also internal ones';
  return [`${name} ${silence}: ${formatUpperBound(unconfirmed)} may be missing there (${counted})`];
}

const formatWrites = (number: number): string => (number === 0 ? '-' : pluralize(number, 'write'));

const formatUpperBound = (number: number): string => `up to ${formatWrites(number)}`;
