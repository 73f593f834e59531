import type { X509Certificate } from 'node:crypto';
import type { TLSSocket } from 'node:tls';
import { invalidArgument } from '../../model/base/errors.ts';
import { computeDigest, DIGEST } from '../../model/security/key-fingerprint.ts';
import { checkChannelBinding } from '../inbound-tls.ts';
import { type ServerVerifier, verificationError } from './pinning-agent.ts';

/** Returns the fingerprint of the certificate's public key. */
export const getFingerprint = ({ publicKey }: X509Certificate): string =>
  computeDigest(publicKey.export({ type: 'spki', format: 'der' }));

export function hasFingerprint(socket: TLSSocket, fingerprint: string): boolean {
  const certificate = socket.getPeerX509Certificate();
  return certificate !== undefined && getFingerprint(certificate) === fingerprint;
}

/**
 * Creates a verifier from the fingerprint of one peer, or from a cluster fingerprint.
 * @throws RumeurError `ARGUMENT_INVALID`; `CONFIG_INVALID` if the runtime cannot verify a cluster fingerprint
 */
export function createFingerprintVerifier(fingerprint: string): ServerVerifier {
  if (DIGEST.test(fingerprint)) return createPeerVerifier(fingerprint);
  const [prefix, anchor = '', ...pins] = fingerprint.split('.');
  const hasValidDigests = DIGEST.test(anchor) && pins.every((pin) => DIGEST.test(pin));
  if (prefix !== 'cluster' || !hasValidDigests) {
    throw invalidArgument(
      'a fingerprint must be 43 characters long (letters, digits, - and _), or be a cluster fingerprint',
      'pass the whole output of the "fingerprint --cluster" command, run on the machine of any peer',
    );
  }
  checkChannelBinding(
    'a cluster fingerprint',
    'use the fingerprint of one peer or a CA, or run on Node.js or Bun',
  );
  // Import lazily, because the schemas of the proof slow down the start of the CLI.
  const load = async (): Promise<ServerVerifier> => {
    const { MembershipVerifier } = await import('./membership-verifier.ts');
    return new MembershipVerifier(anchor, pins);
  };
  let loading: Promise<ServerVerifier> | undefined;
  return {
    ca: [],
    async verify(socket, url) {
      loading ??= load();
      const verifier = await loading;
      await verifier.verify(socket, url);
    },
  };
}

const createPeerVerifier = (fingerprint: string): ServerVerifier => ({
  ca: [],
  verify(socket, url) {
    if (hasFingerprint(socket, fingerprint)) return;
    const hint =
      'each peer has its own fingerprint; the output of "fingerprint --cluster" verifies all peers. If a proxy terminates TLS, verify its certificate with a CA instead (--ca-file or tls.ca)';
    throw verificationError(url, 'has a public key that does not match the fingerprint', hint);
  },
});
