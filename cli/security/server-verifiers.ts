import { isLoopbackHost } from '../../src/model/base/address-checks.ts';
import type { Config } from '../../src/config/config.ts';
import {
  getFingerprint,
  hasFingerprint,
} from '../../src/security/server-verification/fingerprint-verifier.ts';
import {
  type ServerVerifier,
  verificationError,
} from '../../src/security/server-verification/pinning-agent.ts';
import { readOwnCertificate } from './credential-files.ts';

/**
 * Creates a verifier for the local peer that a config describes. The certificate is read from disk for every
 * connection, because it may be replaced during a long-running command such as `watch`.
 */
export const createOwnCertificateVerifier = (config: Config): ServerVerifier => ({
  ca: [],
  verify(socket, url) {
    const { remoteAddress = '', localAddress } = socket;
    if (!isLoopbackHost(remoteAddress) && remoteAddress !== localAddress) {
      throw verificationError(
        url,
        'is on another machine',
        'for a remote peer, pass --url, --token-file and --fingerprint',
      );
    }
    const expected = getFingerprint(readOwnCertificate(config));
    if (hasFingerprint(socket, expected)) return;
    const hint = 'another program is using that port, or the peer runs with a different dataDir';
    const reloadHint = config.tls.certFile === undefined ? '' : '; a new tls.certFile takes a second to load';
    throw verificationError(url, `does not have the private key of ${config.name}`, hint + reloadHint);
  },
});

/**
 * Creates a verifier that checks the certificate chain, dates and host name, as a browser does.
 * @param ca defaults to the public CAs
 */
export const createCaVerifier = (ca?: string): ServerVerifier => ({
  ...(ca !== undefined && { ca }),
  verify({ authorized, authorizationError }, url) {
    if (authorized) return;
    const hint = `pass --fingerprint (RUMEUR_FINGERPRINT) with the output of \`rumeur <its config> fingerprint --cluster\` on a peer's machine, or pass --ca-file and use a host name from the certificate`;
    throw verificationError(url, `has an untrusted certificate (${String(authorizationError)})`, hint);
  },
});
