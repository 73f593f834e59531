import type { ErrorBody } from '../../model/base/errors.ts';
import { explainHttpFailure } from './http-failure.ts';
import type { ClientPlatform } from './client-platform.ts';
import type { FailedAttempt } from './socket-internals.ts';

export const BROWSER_PLATFORM: ClientPlatform = { isBrowser: true, explainFailure };

/** Explains a failed attempt in a browser, which hides network and certificate errors from scripts. */
async function explainFailure(attempt: FailedAttempt): Promise<ErrorBody> {
  const { url, status } = attempt;
  if (status > 0) return explainHttpFailure(attempt);
  if (await isTlsRejected(url)) {
    return {
      code: 'PEER_REFUSED',
      message: `the certificate of ${url} is missing or not trusted`,
      hint: "set tls.certFile in the peer's config to a certificate that the browser trusts",
    };
  }
  return {
    code: 'PEER_UNREACHABLE',
    message: `cannot reach ${url}: the browser does not reveal why`,
    hint: `open ${url} to check that the peer is running, with a certificate that the browser trusts`,
  };
}

/**
 * A peer serves HTTP and HTTPS on one port, so TLS is the cause if only HTTP responds. HTTPS is tried last,
 * because the peer may just have started. The result is false if the browser blocks HTTP as mixed content.
 */
async function isTlsRejected(url: string): Promise<boolean> {
  if (!url.startsWith('https:')) return false;
  const httpUrl = url.replace('https:', 'http:');
  const respondsToHttp = await responds(httpUrl);
  if (!respondsToHttp) return false;
  const respondsToHttps = await responds(url);
  return !respondsToHttps;
}

/** The request carries no token. */
const responds = (url: string): Promise<boolean> =>
  fetch(url, { mode: 'no-cors' }).then(
    () => true,
    () => false,
  );
