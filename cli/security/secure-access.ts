import { RumeurError } from '../../src/model/base/errors.ts';
import { createFingerprintVerifier } from '../../src/security/server-verification/fingerprint-verifier.ts';
import { type ServerVerifier, PinningAgent } from '../../src/security/server-verification/pinning-agent.ts';
import type { TargetPeer } from '../target-peer.ts';
import { createCaVerifier, createOwnCertificateVerifier } from './server-verifiers.ts';
import { readAdminToken, readCaFile, readTokenFile } from './credential-files.ts';
import type { CredentialOptions } from './credentials.ts';

/**
 * Pairs an access token with the HTTPS agent that verifies the server, so that the token is sent only to a
 * verified server.
 */
export interface SecureAccess {
  readonly agent: PinningAgent;
  readonly token: string | undefined;
}

/**
 * Reads the token and builds the agent. All endpoints of a command share them.
 * @param timeoutMs the time limit for verifying a server
 * @throws RumeurError
 */
export function buildSecureAccess(
  { secureConfig }: TargetPeer,
  { tokenFile, fingerprint, caFile }: CredentialOptions,
  timeoutMs: number,
): SecureAccess {
  const tokenFromFile = tokenFile === undefined ? undefined : readTokenFile(tokenFile);
  const buildAccess = (verifier: ServerVerifier, token = tokenFromFile): SecureAccess => ({
    agent: new PinningAgent(verifier, timeoutMs),
    token,
  });
  if (fingerprint !== undefined && caFile !== undefined) {
    throw new RumeurError('ARGUMENT_INVALID', 'cannot verify the peer with both a fingerprint and a CA', {
      hint: 'use only one of them',
    });
  }
  if (fingerprint !== undefined) return buildAccess(createFingerprintVerifier(fingerprint));
  if (caFile !== undefined) return buildAccess(createCaVerifier(readCaFile(caFile)));
  if (!secureConfig) return buildAccess(createCaVerifier());
  const token = tokenFromFile ?? readAdminToken(secureConfig);
  return buildAccess(createOwnCertificateVerifier(secureConfig), token);
}
