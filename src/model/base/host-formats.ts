/** Formats `host:port` for a URL, in which an IPv6 address needs brackets. */
export function formatAuthority(host: string, port: number | string): string {
  const isIPv6 = host.includes(':');
  return isIPv6 ? `[${host}]:${port}` : `${host}:${port}`;
}

/** Removes the brackets that an IPv6 address has in a URL. */
export const stripBrackets = (hostname: string): string => hostname.replace(/^\[|\]$/g, '');

/** Converts an IPv4-mapped address, which a dual-stack socket reports, to the plain IPv4 address. */
export const unmapIPv4 = (address: string): string => address.replace(/^::ffff:/i, '');
