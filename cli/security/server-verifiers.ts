import type { X509Certificate } from 'node:crypto';
import type { TLSSocket } from 'node:tls';
import { isLoopbackHost } from '../../src/model/base/addresses.js';
import { RumeurError } from '../../src/model/base/errors.js';
import { DIGEST, computeDigest } from '../../src/model/security/keys.js';
import type { Config } from '../../src/config/config.js';
import { PROGRAM_NAME } from '../program-name.js';
import { readOwnCertificate } from './credential-files.js';
import type { ServerVerifier } from './pinning-agent.js';

const FINGERPRINT_HINT = `${PROGRAM_NAME} <config> fingerprint prints on the peer's machine`;

/** The fingerprint of the key in it. */
export const getFingerprint = ({ publicKey }: X509Certificate): string =>
  computeDigest(publicKey.export({ type: 'spki', format: 'der' }));

function hasFingerprint(socket: TLSSocket, fingerprint: string): boolean {
  const certificate = socket.getPeerX509Certificate();
  return certificate !== undefined && getFingerprint(certificate) === fingerprint;
}

/** It never names the key that was found: people would copy it from here. */
const verificationError = (url: string, what: string, hint: string): RumeurError =>
  new RumeurError('PEER_REFUSED', `what answers at ${url} ${what}; nothing was sent`, { hint });

/** The peer of a config, on this machine. Its certificate is read each time, as a watch may outlast it. */
export const createOwnCertificateVerifier = (url: string, config: Config): ServerVerifier => ({
  ca: [],
  judge(socket) {
    const { remoteAddress = '', localAddress } = socket;
    if (!isLoopbackHost(remoteAddress) && remoteAddress !== localAddress)
      throw verificationError(
        url,
        'is on another machine',
        'from afar give --url, --token-file and --fingerprint',
      );
    if (hasFingerprint(socket, getFingerprint(readOwnCertificate(config)))) return;
    const hint = 'another program has that port, or the peer runs with another dataDir';
    const lately = config.tls.certFile === undefined ? '' : '; a new tls.certFile takes a second';
    throw verificationError(url, `has not the key of ${config.name}`, hint + lately);
  },
});

/** @throws RumeurError `ARGUMENT_INVALID` */
export function createFingerprintVerifier(url: string, fingerprint: string): ServerVerifier {
  if (!DIGEST.test(fingerprint))
    throw new RumeurError('ARGUMENT_INVALID', 'a fingerprint is 43 letters, digits, - and _', {
      hint: `give what ${FINGERPRINT_HINT}`,
    });
  return {
    ca: [],
    judge(socket) {
      if (hasFingerprint(socket, fingerprint)) return;
      const hint = `each peer has its own: compare with what ${FINGERPRINT_HINT}; behind a proxy, or with tls.certFile, go by the CA instead`;
      throw verificationError(url, 'has another key than that of the fingerprint', hint);
    },
  };
}

/** Chain, dates and name, as a browser has it. @param ca default: the public ones */
export const createCaVerifier = (url: string, ca?: string): ServerVerifier => ({
  ...(ca !== undefined && { ca }),
  judge({ authorized, authorizationError }) {
    if (authorized) return;
    const hint = `give --fingerprint (RUMEUR_FINGERPRINT) what ${FINGERPRINT_HINT}; or --ca-file, and call it by a name in its certificate`;
    throw verificationError(
      url,
      `has a certificate that proves nothing here (${String(authorizationError)})`,
      hint,
    );
  },
});
