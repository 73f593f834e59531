import { isIP } from 'node:net';
import { isLoopbackHost, isLoopbackUrl } from '../../model/base/address-checks.js';
import type { Link } from '../../protocol/link-state.js';

/** Returns the host at the remote end of a link. */
export const getRemoteHost = ({ remote }: Link): string =>
  remote.replace(/ port \d+$/, '').replace(/^::ffff:/, '');

/**
 * Returns `false` for a loopback address received from another machine, because this peer cannot use such an
 * address.
 */
export function isReachableFrom(link: Link, url: string): boolean {
  const from = getRemoteHost(link);
  return !isLoopbackUrl(url) || isLoopbackHost(from) || !isIP(from);
}
