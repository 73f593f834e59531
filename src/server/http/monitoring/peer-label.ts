import type { PeerInfo, PeerSync } from '../../../contract/schemas/status.js';

/**
 * Returns the metric label for a peer. The address is preferred, because names are not unique and Prometheus
 * identifies targets by address. Peers that would have the same label get their ids.
 */
export function toPeerLabel(
  { url, name, id }: PeerInfo | PeerSync,
  all: readonly (PeerInfo | PeerSync)[],
): string {
  const isAmbiguous = all.some((other) => other.id !== id && (other.url ?? other.name) === (url ?? name));
  if (isAmbiguous && id !== null) return id;
  const address = url?.replace(/^https?:\/\//, '');
  return address ?? name ?? id ?? '';
}
