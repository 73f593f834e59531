import { isCanonicalUrl, isLoopbackUrl } from '../../src/model/base/address-checks.ts';

/** Returns the address of another peer's console, or `undefined` if the browser cannot use it. */
export function findConsoleUrl(peerUrl: string | null, pageOrigin: string): string | undefined {
  // The URL comes from another peer, and must not run a script.
  if (peerUrl === null || !isCanonicalUrl(peerUrl)) return undefined;
  // It would lead to the machine of the browser.
  if (isLoopbackUrl(peerUrl) && !isLoopbackUrl(pageOrigin)) return undefined;
  return peerUrl;
}
