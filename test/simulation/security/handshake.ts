import { computeDigest } from '../../../src/model/security/key-fingerprint.js';
import { TrustStore } from '../../../src/model/security/trust-store.js';
import type {
  InvitationRedeemer,
  HandshakeContext,
  HandshakeSteps,
} from '../../../src/protocol/peer-authentication.js';

/** Creates a trust store with fake signatures. ECDSA signatures are random, which would break determinism. */
export function createTrustStore(name: string, kept: readonly string[] = []): TrustStore {
  const publicKey = computeDigest(name);
  const sign = (text: string): string => computeDigest(publicKey + text);
  return new TrustStore(
    { publicKey, sign, verify: (key, text, signature) => signature === computeDigest(key + text) },
    kept,
  );
}

export const buildHandshakeContext = (
  trustStore: TrustStore,
  changes: Partial<HandshakeContext> = {},
): HandshakeContext => ({
  trustStore,
  binding: 'one channel',
  clock: 0,
  profile: { name: 'peer', cluster: 'simulated' },
  macs: () => [],
  trusts: () => false,
  ...changes,
});

export const REDEEMER: InvitationRedeemer = {
  redeem: (secret) => (secret === 'invited' ? undefined : 'uninvited'),
  getAccess: () => ({ role: 'admin', labels: {} }),
  buckets: {},
};

/**
 * Runs a handshake to completion.
 * @param transcript receives the lines that each side sends
 * @throws the first refusal
 */
export function runHandshake(
  dialer: HandshakeSteps,
  listener: HandshakeSteps,
  transcript: readonly [string[], string[]] = [[], []],
): void {
  const sides = [
    { steps: dialer, step: dialer.next(), sent: transcript[0], inbox: transcript[1], read: 0 },
    { steps: listener, step: listener.next(), sent: transcript[1], inbox: transcript[0], read: 0 },
  ];
  while (sides.some(({ step }) => !step.done)) {
    for (const side of sides) {
      const { done, value } = side.step;
      if (done || (value === undefined && side.read === side.inbox.length)) continue;
      if (value !== undefined) side.sent.push(value);
      side.step = side.steps.next(value ?? side.inbox[side.read++] ?? '');
    }
  }
}
