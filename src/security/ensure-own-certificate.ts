import { createPrivateKey, X509Certificate } from 'node:crypto';
import { isIP } from 'node:net';
import { hostname, networkInterfaces } from 'node:os';
import { DAY_MS } from '../model/base/time-units.ts';
import { isWildcardHost } from '../model/base/address-checks.ts';
import type { Config } from '../config/config.ts';
import { stripBrackets } from '../model/base/host-formats.ts';

/** Apple's systems reject certificates that are valid for more than 825 days. */
const VALID_MS = 730 * DAY_MS;
const RENEW_BEFORE_MS = 90 * DAY_MS;

/** Lists the addresses of this machine that other machines can reach, IPv4 first. */
export function listOwnAddresses(): string[] {
  const assigned = Object.values(networkInterfaces()).flatMap((addresses) => addresses ?? []);
  // An address with a scope id is link-local.
  const reachable = assigned.filter(({ internal, scopeid }) => !internal && !scopeid);
  const byIpVersion = (a: string, b: string): number => isIP(a) - isIP(b);
  return reachable.map(({ address }) => address).sort(byIpVersion);
}

/** Lists the configured host names and addresses, omitting any that cannot appear in a certificate. */
function listConfiguredNames({ host, advertise, allowedHosts }: Config): string[] {
  const names: string[] = [];
  if (!isWildcardHost(host)) names.push(host);
  if (advertise !== undefined) names.push(stripBrackets(new URL(advertise).hostname));
  return [...names, ...allowedHosts].filter(isName);
}

/** Whether the text has only the characters of a host name or an IP address. */
const isName = (name: string): boolean => /^[\w.:-]+$/.test(name);

/**
 * Returns the peer's self-signed certificate. The current certificate is reused for as long as possible,
 * because clients may have pinned it. Renewal matters only to clients, because other peers check neither the
 * certificate's dates nor its names.
 */
export async function ensureOwnCertificate(
  config: Config,
  key: string,
  current: string,
  now: number,
): Promise<string> {
  const configuredNames = listConfiguredNames(config);
  if (isStillValid(current, key, configuredNames, now)) return current;
  const { createSelfSignedCertificate } = await import('./self-signed-certificate.ts');
  const names = new Set(
    [...configuredNames, 'localhost', '127.0.0.1', '::1', hostname(), ...listOwnAddresses()].filter(isName),
  );
  return createSelfSignedCertificate(key, [...names], new Date(now - DAY_MS), new Date(now + VALID_MS));
}

function isStillValid(pem: string, key: string, names: readonly string[], now: number): boolean {
  try {
    const certificate = new X509Certificate(pem);
    if (!certificate.checkPrivateKey(createPrivateKey(key))) return false;
    const renewAt = Date.parse(certificate.validTo) - RENEW_BEFORE_MS;
    const isCurrent = Date.parse(certificate.validFrom) <= now && now < renewAt;
    return isCurrent && names.every((name) => coversName(certificate, name));
  } catch {
    // The certificate is missing or corrupt.
    return false;
  }
}

function coversName(certificate: X509Certificate, name: string): boolean {
  const matched = isIP(name) ? certificate.checkIP(name) : certificate.checkHost(name);
  return matched !== undefined;
}
