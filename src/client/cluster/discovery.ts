/** Decides which reported addresses to dial. This module has no I/O, timers or clock. */
import type { PeerReport, ReportedPeer } from '../../contract/types/peer-report.ts';
import { isCanonicalUrl, isLoopbackUrl } from '../../model/base/address-checks.ts';

export const MAX_DISCOVERED_ENDPOINTS = 16;
/** A discovered endpoint is dropped once it is down and no peer has listed it for this long. */
export const DEPARTED_AFTER_MS = 30_000;

/** A report that lists the other peers, and the URL from which it came. */
export interface PeerListing {
  readonly url: string;
  readonly report: Pick<PeerReport, 'peers'>;
}

export interface ClientSecurity {
  /** Whether the client has a token or TLS settings. It then dials only with TLS. */
  readonly needsTls?: boolean;
  /** A client with a token dials only authenticated addresses, because anyone can get a certificate from a CA. */
  readonly hasToken?: boolean;
}

/**
 * Returns the listed peers that the client may dial. It skips a loopback address that a peer on another
 * machine reports, because that address would lead to the client's own machine.
 */
export function listDialablePeers(
  { url: source, report }: PeerListing,
  { needsTls, hasToken }: ClientSecurity,
): (ReportedPeer & { url: string })[] {
  const usesTls = needsTls === true || source.startsWith('https:');
  return (report.peers ?? []).flatMap((peer) => {
    const url = hasToken ? peer.authenticatedUrl : peer.url;
    if (!url || !isCanonicalUrl(url)) return [];
    if (isLoopbackUrl(url) && !isLoopbackUrl(source)) return [];
    return { ...peer, url: usesTls ? url.replace('http:', 'https:') : url };
  });
}
