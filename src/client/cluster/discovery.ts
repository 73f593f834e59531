/** Decides which reported addresses to dial. This module has no I/O, timers or clock. */
import type { PeerReport, ReportedPeer } from '../../contract/types/peer-report.js';
import { isCanonicalUrl, isLoopbackUrl } from '../../model/base/address-checks.js';

export const MAX_DISCOVERED_ENDPOINTS = 16;
/** A discovered endpoint is dropped once it is down and no peer has listed it for this long. */
export const DEPARTED_AFTER_MS = 30_000;

/** A report that lists the other peers, and the URL from which it came. */
export interface PeerListing {
  readonly url: string;
  readonly report: Pick<PeerReport, 'peers'>;
}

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
    if (url === null || !isCanonicalUrl(url)) return [];
    if (isLoopbackUrl(url) && !isLoopbackUrl(source)) return [];
    return { ...peer, url: usesTls ? url.replace('http:', 'https:') : url };
  });
}
