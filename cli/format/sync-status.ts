import type { BucketLag, PeerSync, Status } from '../../src/contract/schemas/status.js';
import { TRUST_BUCKET, WRITERS_BUCKET } from '../../src/model/base/ids.js';
import { pc } from './colors.js';
import { formatDuration } from './units.js';
import { type TableCell, formatPeerState, formatTable } from './table.js';

/** Whether all are in sync, and how many of the others are connected. */
export function formatSyncSummary({ inSync, peers, unreachedSeeds = [], activeView }: Status): string {
  const known = peers.length + unreachedSeeds.length;
  if (known === 0) return 'alone: no other peer is known';
  const connected = peers.filter(({ state }) => state === 'connected').length;
  const verdict = inSync ? pc.green('in sync') : pc.yellow('not in sync');
  const others = known === 1 ? 'peer' : 'peers';
  if (connected === 0) return `${verdict}, none of ${known} known ${others} connected`;
  return `${verdict}, ${connected} of ${known} other ${others} connected${formatWantedLinks(connected, activeView)}`;
}

/** In a large cluster, why not all are connected. */
function formatWantedLinks(connected: number, wanted: Status['activeView']): string {
  if (!wanted) return '';
  const { min, max } = wanted;
  if (connected >= min) return ', and no more links are wanted (gossip.activeViewSize)';
  return `; ${min === max ? min : `${min} to ${max}`} links are wanted (gossip.activeViewSize)`;
}

/** A table of the others; empty when nobody is known. */
export function formatPeersTable({ peers, unreachedSeeds = [] }: Status): string {
  if (peers.length + unreachedSeeds.length === 0) return '';
  const rows: TableCell[][] = peers.map((peer) => [
    peer.url ?? '-',
    peer.name ?? '-',
    peer.id,
    formatPeerState(peer.state),
    ...formatLagCells(peer),
  ]);
  const strangers: TableCell[][] = unreachedSeeds.map(({ url, state }) => [
    url,
    '-',
    '-',
    formatPeerState(state),
    '',
    '',
  ]);
  return formatTable(
    ['peer', 'name', 'id', 'state', 'we lack', 'it lacks'],
    [...rows, ...strangers],
  ).trimEnd();
}

/** What an old announcement of a peer says that is alive, and needs no link, is nothing to show. */
const hasLagReport = ({ state, traffic, asOf }: PeerSync): boolean =>
  traffic !== undefined || (asOf !== undefined && state !== 'alive');

function formatLagCells(peer: PeerSync): [string, string] {
  if (!hasLagReport(peer)) return ['', ''];
  const { behind, ahead, unconfirmed = 0 } = peer;
  if (unconfirmed === 0) return [formatWrites(behind), formatWrites(ahead)];
  return [
    formatWrites(behind),
    ahead === 0
      ? formatUpperBound(unconfirmed)
      : `${formatCount(ahead)} to ${formatWrites(ahead + unconfirmed)}`,
  ];
}

const SYSTEM_LABELS = new Map<string, string>([
  [TRUST_BUCKET, 'members and tokens'],
  [WRITERS_BUCKET, 'writer tables'],
]);

/** Who differs from us in which bucket, who does not answer, and with whom a bucket is not replicated at all. */
export function formatLagLines({ peers }: Status, now: number): string[] {
  return peers.filter(hasLagReport).flatMap((peer) => {
    const name = peer.url ?? peer.id;
    const lags = Object.entries(peer.buckets).map(
      ([bucket, lag]) =>
        `${name}, ${SYSTEM_LABELS.get(bucket) ?? `bucket ${bucket}`}: ${formatLag(lag)}${formatAge(peer, lag, now)}`,
    );
    const mismatches = Object.entries(peer.refused ?? {}).map(([bucket, why]) =>
      pc.yellow(`${name}, bucket ${bucket}: not replicated, ${why}`),
    );
    return [...lags, ...formatUnresponsive(name, peer), ...mismatches];
  });
}

function formatLag({ behind, ahead }: BucketLag): string {
  return [
    ...(behind > 0 ? [`we lack ${formatWrites(behind)}`] : []),
    ...(ahead > 0 ? [`it lacks ${formatWrites(ahead)}`] : []),
  ].join(', ');
}

function formatAge({ asOf }: PeerSync, { since }: BucketLag, now: number): string {
  if (asOf) {
    const ago = `${formatDuration(now - asOf.at)} ago`;
    return asOf.by === 'link' ? `, as of the end of its link ${ago}` : `, as it announced ${ago}`;
  }
  return since === null ? '' : `, since ${formatDuration(now - since)} ago`;
}

function formatUnresponsive(name: string, { unconfirmed = 0, asOf }: PeerSync): string[] {
  if (unconfirmed === 0) return [];
  const silence = asOf ? 'did not answer before its link ended' : 'does not answer';
  return [`${name} ${silence}: ${formatUpperBound(unconfirmed)} that were sent may be missing there`];
}

const formatCount = (number: number): string => number.toLocaleString('en-US');

export const formatWrites = (number: number): string =>
  number === 0 ? '-' : `${formatCount(number)} write${number === 1 ? '' : 's'}`;

const formatUpperBound = (number: number): string => `up to ${formatWrites(number)}`;
