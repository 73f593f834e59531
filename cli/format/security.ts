import type { PeerInfo, Status } from '../../src/contract/schemas/status.ts';
import { isRefusal } from '../../src/model/links/link-failure.ts';
import { colors } from './colors.ts';
import { formatName } from '../output.ts';
import { DAY_MS } from '../../src/model/base/time-units.ts';
import { formatDuration, formatElapsed } from '../../src/reporting/format.ts';

/** Warn when the certificate expires within two weeks. Automatic renewal normally replaces it before then. */
export const EXPIRY_WARNING_MS = 14 * DAY_MS;

export const isUnencrypted = ({ state, fingerprint }: PeerInfo): boolean =>
  state === 'connected' && fingerprint === undefined;

/**
 * Formats the fingerprint and any security warnings.
 * @param members the result of `getPeers` at a secure peer
 */
export function formatSecurityStatus(status: Status, members: readonly PeerInfo[], now: number): string[] {
  const { fingerprint, insecure, certificateExpiresAt = Infinity } = status;
  const lines = fingerprint === undefined ? [] : [`fingerprint ${fingerprint}`];
  if (insecure) {
    lines.push(
      colors.red('insecure: anyone who can reach the port can read and write all data, unencrypted'),
    );
  }
  const plain = members.filter(isUnencrypted).map(({ name, id }) => formatName(name ?? id ?? '-'));
  if (plain.length > 0) lines.push(colors.yellow(`links not encrypted: ${plain.join(', ')}`));
  for (const { name, url, failure } of members) {
    if (failure && isRefusal(failure)) {
      const peer = formatName(name ?? url ?? '-');
      lines.push(colors.red(`no link with ${peer}: ${formatName(failure.message)}`));
    }
  }
  const leftMs = certificateExpiresAt - now;
  if (leftMs < EXPIRY_WARNING_MS) {
    const when =
      leftMs > 0 ? `expires in ${formatDuration(leftMs)}` : `expired ${formatElapsed(-leftMs)} ago`;
    lines.push(colors.yellow(`the certificate ${when}: replace tls.certFile (no restart needed)`));
  }
  return lines;
}

const formatMinute = (time: number): string =>
  `${new Date(time).toISOString().slice(0, 'YYYY-MM-DDThh:mm'.length)}Z`;

/** Formats the expiry of a token or invitation that the peer still accepts. */
export const formatValidity = (expiresAt: number | null): string =>
  expiresAt === null ? 'until revoked' : `until ${formatMinute(expiresAt)}`;

/** @param now the time at the peer, in milliseconds since 1970 */
export function formatExpiry(expiresAt: number | null, now = Date.now()): string {
  const hasExpired = expiresAt !== null && expiresAt <= now;
  return hasExpired ? `expired ${formatMinute(expiresAt)}` : formatValidity(expiresAt);
}
