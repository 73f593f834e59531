import { RumeurError } from '../../src/model/base/errors.js';
import type { TargetPeer } from '../target-peer.js';
import {
  createCaVerifier,
  createFingerprintVerifier,
  createOwnCertificateVerifier,
} from './server-verifiers.js';
import { readAdminToken, readCaFile, readTokenFile } from './credential-files.js';
import type { CredentialOptions } from './credentials.js';
import { type ServerVerifier, PinningAgent } from './pinning-agent.js';

/** A token comes only together with what verifies whom it is sent to. */
export interface SecureEndpoint {
  readonly url: string;
  readonly agent: PinningAgent;
  readonly token: string | undefined;
}

/** Always by `https`: peers are listed by `http://`, and speak both at one port. @throws RumeurError */
export function buildSecureEndpoint(
  { url: listed, secureConfig }: TargetPeer,
  { tokenFile, fingerprint, caFile }: CredentialOptions,
): SecureEndpoint {
  const url = listed.replace(/^http:/, 'https:');
  const given = tokenFile === undefined ? undefined : readTokenFile(tokenFile);
  const way = (check: ServerVerifier, token = given): SecureEndpoint => ({
    url,
    agent: new PinningAgent(check),
    token,
  });
  if (fingerprint !== undefined && caFile !== undefined)
    throw new RumeurError('ARGUMENT_INVALID', 'both a fingerprint and a CA are to prove the peer', {
      hint: 'leave out one of the two',
    });
  if (fingerprint !== undefined) return way(createFingerprintVerifier(url, fingerprint));
  if (caFile !== undefined) return way(createCaVerifier(url, readCaFile(caFile)));
  return secureConfig
    ? way(createOwnCertificateVerifier(url, secureConfig), given ?? readAdminToken(secureConfig))
    : way(createCaVerifier(url));
}
