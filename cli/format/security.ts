import type { PeerInfo, Status } from '../../src/contract/schemas/status.js';
import { pc } from './colors.js';
import { formatDuration } from './units.js';
import { formatName } from '../output.js';

/** Two weeks: whoever renews by himself has done so by then. */
const EXPIRY_WARNING_MS = 14 * 86_400_000;

export const isUnencrypted = ({ state, fingerprint }: PeerInfo): boolean =>
  state === 'connected' && fingerprint === undefined;

/** What a status says of keys, and of the lack of them. @param members as `getPeers` of a secure peer has them */
export function formatSecurityStatus(status: Status, members: readonly PeerInfo[], now: number): string[] {
  const { fingerprint, insecure, certificateExpiresAt = Infinity } = status;
  const lines = fingerprint === undefined ? [] : [`fingerprint ${fingerprint}`];
  if (insecure)
    lines.push(pc.red('insecure: whoever reaches the port may read and write everything, unencrypted'));
  const plain = members.filter(isUnencrypted).map(({ name, id }) => formatName(name ?? id ?? '-'));
  if (plain.length > 0) lines.push(pc.yellow(`links not encrypted: ${plain.join(', ')}`));
  for (const { name, url, lastError } of members)
    if (lastError !== undefined)
      lines.push(pc.red(`no link with ${formatName(name ?? url ?? '-')}: ${lastError}`));
  const leftMs = certificateExpiresAt - now;
  if (leftMs < EXPIRY_WARNING_MS) {
    const when = leftMs > 0 ? `ends in ${formatDuration(leftMs)}` : `ended ${formatDuration(-leftMs)} ago`;
    lines.push(pc.yellow(`the certificate ${when}: write a new one over tls.certFile, no restart is needed`));
  }
  return lines;
}

/** Of a token. */
export function formatExpiry(expiresAt: number | null): string {
  if (expiresAt === null) return 'until it is revoked';
  return `${expiresAt > Date.now() ? 'until' : 'expired'} ${new Date(expiresAt).toISOString().slice(0, 16)}Z`;
}
