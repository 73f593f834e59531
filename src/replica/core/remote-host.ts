import { isIP } from 'node:net';
import { isLoopbackHost, isLoopbackUrl } from '../../model/base/address-checks.ts';
import type { Link } from '../../protocol/link-state.ts';

const PORT_SUFFIX = / port \d+$/;
const IPV4_MAPPED_PREFIX = /^::ffff:/;

/** Returns the host at the remote end of a link. */
export const getRemoteHost = ({ remote }: Link): string =>
  remote.replace(PORT_SUFFIX, '').replace(IPV4_MAPPED_PREFIX, '');

/**
 * Returns `false` for a loopback address received from another machine, because this peer cannot use such an
 * address.
 */
export function isReachableFrom(link: Link, url: string): boolean {
  if (!isLoopbackUrl(url)) return true;
  const host = getRemoteHost(link);
  // Only an IP address proves that the sender runs on another machine.
  return isLoopbackHost(host) || !isIP(host);
}
