import { checkString } from '../../contract/key-value-validation.js';
import { createFingerprintVerifier } from './fingerprint-verifier.js';
import { PinningAgent } from './pinning-agent.js';

/**
 * Returns the `tls` option of `connect` that trusts only the peers that a fingerprint identifies. The client
 * verifies each connection before it sends its token, and fails with `PEER_REFUSED` at any other server.
 *
 * ```ts
 * const db = await connect('db.internal:3031', { token, tls: trustFingerprint(fingerprint) });
 * ```
 *
 * @param fingerprint the output of `rumeur <config> fingerprint --cluster`, which identifies all current and
 *   future members of the cluster; or of `rumeur <config> fingerprint`, which identifies one peer. See
 *   docs/guides/security.md for the limits after an eviction.
 * @throws `ARGUMENT_INVALID`; `CONFIG_INVALID` if the runtime cannot verify a cluster fingerprint
 */
export function trustFingerprint(fingerprint: string): { readonly agent: object } {
  checkString(fingerprint, 'a fingerprint');
  return { agent: new PinningAgent(createFingerprintVerifier(fingerprint.trim())) };
}
