import { computeDigest } from '../../../src/model/security/key-fingerprint.ts';
import { TrustStore } from '../../../src/model/security/trust-store.ts';
import type {
  InvitationRedeemer,
  HandshakeContext,
  HandshakeSteps,
} from '../../../src/protocol/peer-authentication.ts';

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
  isTemporary: false,
  macs: () => [],
  trusts: () => false,
  ...changes,
});

export const REDEEMER: InvitationRedeemer = {
  redeem: (secret) => (secret === 'invited' ? undefined : 'uninvited'),
  getLabels: () => ({}),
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
  const [dialerLines, listenerLines] = transcript;
  const sides = [
    { steps: dialer, step: dialer.next(), sent: dialerLines, inbox: listenerLines, read: 0 },
    { steps: listener, step: listener.next(), sent: listenerLines, inbox: dialerLines, read: 0 },
  ];
  while (sides.some(({ step }) => !step.done)) {
    for (const side of sides) {
      const { done, value } = side.step;
      if (done) continue;
      // A side yields a line to send it, and `undefined` to wait for one.
      if (value !== undefined) {
        side.sent.push(value);
        side.step = side.steps.next(value);
      } else if (side.read < side.inbox.length) {
        const line = side.inbox[side.read] ?? '';
        side.read++;
        side.step = side.steps.next(line);
      }
    }
  }
}
