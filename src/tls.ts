/**
 * `rumeur/tls`: verifies secure peers by fingerprint, for `rumeur/client` in Node.js. It is a separate export
 * so that browser bundles contain no Node.js code.
 *
 * @packageDocumentation
 */
import { checkString } from './contract/key-value-validation.ts';
import { createFingerprintAgent } from './security/server-verification/fingerprint-agent.ts';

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
  return { agent: createFingerprintAgent(fingerprint) };
}
