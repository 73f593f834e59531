/**
 * Decides which reported addresses to dial, and whether two peers belong to one cluster. This module has no
 * I/O, timers or clock.
 */
import type { PeerReport, ReportedPeer } from '../../contract/types/peer-report.js';
import { isCanonicalUrl, isLoopbackHost } from '../../model/base/address-checks.js';
import { RumeurError } from '../../model/base/errors.js';

export const MAX_DISCOVERED_ENDPOINTS = 16;
/** A discovered endpoint is dropped once it is down and no peer has listed it for this long. */
export const DEPARTED_AFTER_MS = 30_000;

/** A report that lists the other peers, and the URL from which it came. */
export interface PeerListing {
  readonly url: string;
  readonly report: Pick<PeerReport, 'id' | 'cluster' | 'known' | 'reachable' | 'peers'>;
}

const isLoopback = (url: string): boolean => isLoopbackHost(new URL(url).hostname.replace(/^\[|\]$/g, ''));

/**
 * Returns the listed peers that the client may dial. It skips a loopback address that a peer on another
 * machine reports, because that address would lead to the client's own machine.
 * @param needsTls true if the client has a token or TLS settings. It then dials only with TLS.
 */
export function listDialablePeers(
  { url: source, report }: PeerListing,
  needsTls: boolean,
): (ReportedPeer & { url: string })[] {
  const usesTls = needsTls || source.startsWith('https:');
  return (report.peers ?? []).flatMap(({ url, ...peer }) => {
    if (url === null || !isCanonicalUrl(url) || (isLoopback(url) && !isLoopback(source))) return [];
    return { ...peer, url: usesTls ? url.replace('http:', 'https:') : url };
  });
}

/**
 * Returns a `CLUSTER_MISMATCH` error if a newly connected peer is not in the cluster of the other peers.
 *
 * Different cluster names prove a mismatch, but most clusters have the default name. Two peers with one name
 * are in different clusters if they know no peer in common, and each reaches every peer that it knows. A peer
 * in a partitioned or starting cluster misses some peer, so it is never rejected.
 * @param isDiscovered true if the address came from the cluster. The peer must then be known to the others.
 */
export function findMismatch(
  newcomer: PeerListing,
  others: readonly PeerListing[],
  isDiscovered: boolean,
): RumeurError | undefined {
  const { url, report } = newcomer;
  const renamed = others.find((other) => other.report.cluster !== report.cluster);
  if (renamed)
    return createMismatchError(
      `${url} is in the cluster '${report.cluster}', but ${renamed.url} is in '${renamed.report.cluster}'`,
    );
  const ids = listIds(newcomer);
  if (others.some((other) => listIds(other).some((id) => ids.includes(id)))) return undefined;
  const foreign = others.find((other) => isDiscovered || (isComplete(other) && isComplete(newcomer)));
  return (
    foreign &&
    createMismatchError(`${url} and ${foreign.url} know no peer in common, so they are in different clusters`)
  );
}

const listIds = ({ report: { id, peers = [] } }: PeerListing): string[] => [
  id,
  ...peers.map((peer) => peer.id),
];

const isComplete = (listing: PeerListing): boolean =>
  listing.report.reachable === listing.report.known && listIds(listing).length === listing.report.known;

const createMismatchError = (message: string): RumeurError =>
  new RumeurError('CLUSTER_MISMATCH', message, {
    hint: 'list only the peers of one cluster in "endpoints", or link the peers with addPeer',
  });
