import type { X509Certificate } from 'node:crypto';
import type { TLSSocket } from 'node:tls';
import { isLoopbackHost } from '../../src/model/base/addresses.js';
import { RumeurError } from '../../src/model/base/errors.js';
import { DIGEST, computeDigest } from '../../src/model/security/names.js';
import type { Config } from '../../src/config/config.js';
import { SELF } from '../program-name.js';
import { certificateOf } from './credential-files.js';
import type { Check } from './pinning-agent.js';

const ASK_THERE = `${SELF} <config> fingerprint prints on the peer's machine`;

/** The fingerprint of the key in it. */
export const pinOf = ({ publicKey }: X509Certificate): string =>
  computeDigest(publicKey.export({ type: 'spki', format: 'der' }));

function holds(socket: TLSSocket, fingerprint: string): boolean {
  const shown = socket.getPeerX509Certificate();
  return shown !== undefined && pinOf(shown) === fingerprint;
}

/** It never names the key that was found: people would copy it from here. */
const unproven = (url: string, what: string, hint: string): RumeurError =>
  new RumeurError('PEER_REFUSED', `what answers at ${url} ${what}; nothing was sent`, { hint });

/** The peer of a config, on this machine. Its certificate is read each time, as a watch may outlast it. */
export const byOwnCertificate = (url: string, config: Config): Check => ({
  ca: [],
  judge(socket) {
    const { remoteAddress = '', localAddress } = socket;
    if (!isLoopbackHost(remoteAddress) && remoteAddress !== localAddress)
      throw unproven(url, 'is on another machine', 'from afar give --url, --token-file and --fingerprint');
    if (holds(socket, pinOf(certificateOf(config)))) return;
    const hint = 'another program has that port, or the peer runs with another dataDir';
    const lately = config.tls.certFile === undefined ? '' : '; a new tls.certFile takes a second';
    throw unproven(url, `has not the key of ${config.name}`, hint + lately);
  },
});

/** @throws RumeurError `ARGUMENT_INVALID` */
export function byFingerprint(url: string, fingerprint: string): Check {
  if (!DIGEST.test(fingerprint))
    throw new RumeurError('ARGUMENT_INVALID', 'a fingerprint is 43 letters, digits, - and _', {
      hint: `give what ${ASK_THERE}`,
    });
  return {
    ca: [],
    judge(socket) {
      if (holds(socket, fingerprint)) return;
      const hint = `each peer has its own: compare with what ${ASK_THERE}; behind a proxy, or with tls.certFile, go by the CA instead`;
      throw unproven(url, 'has another key than that of the fingerprint', hint);
    },
  };
}

/** Chain, dates and name, as a browser has it. @param ca default: the public ones */
export const byAuthority = (url: string, ca?: string): Check => ({
  ...(ca !== undefined && { ca }),
  judge({ authorized, authorizationError }) {
    if (authorized) return;
    const hint = `give --fingerprint (RUMEUR_FINGERPRINT) what ${ASK_THERE}; or --ca-file, and call it by a name in its certificate`;
    throw unproven(url, `has a certificate that proves nothing here (${String(authorizationError)})`, hint);
  },
});
