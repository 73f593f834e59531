import { createFingerprintVerifier } from './fingerprint-verifier.ts';
import { PinningAgent } from './pinning-agent.ts';

/**
 * Creates an HTTPS agent that connects only to the peers that a fingerprint identifies.
 * @throws `ARGUMENT_INVALID`; `CONFIG_INVALID` if the runtime cannot verify a cluster fingerprint
 */
export function createFingerprintAgent(fingerprint: string): PinningAgent {
  const verifier = createFingerprintVerifier(fingerprint.trim());
  return new PinningAgent(verifier);
}
