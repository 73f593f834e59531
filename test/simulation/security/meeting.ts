import { computeDigest } from '../../../src/model/security/keys.js';
import { TrustStore } from '../../../src/model/security/trust-store.js';
import type {
  InvitationRedeemer,
  HandshakeContext,
  HandshakeSteps,
} from '../../../src/protocol/peer-authentication.js';

/** With signatures that anybody could make and nobody here does: those of ECDSA draw chance, and a seed is to give one run. */
export function registerOf(name: string, kept: readonly string[] = []): TrustStore {
  const publicKey = computeDigest(name);
  const sign = (text: string): string => computeDigest(publicKey + text);
  return new TrustStore(
    { publicKey, sign, verify: (key, text, signature) => signature === computeDigest(key + text) },
    kept,
  );
}

export const sideOf = (
  trustStore: TrustStore,
  changes: Partial<HandshakeContext> = {},
): HandshakeContext => ({
  trustStore,
  binding: 'one channel',
  clock: 0,
  card: { name: 'peer', cluster: 'simulated' },
  macs: () => [],
  trusts: () => false,
  ...changes,
});

export const RECEPTION: InvitationRedeemer = {
  redeem: (secret) => (secret === 'invited' ? undefined : 'uninvited'),
  buckets: {},
};

/** Holds a handshake to its end. @param said gets the lines of each side. @throws the first refusal */
export function meet(
  dialer: HandshakeSteps,
  listener: HandshakeSteps,
  said: readonly [string[], string[]] = [[], []],
): void {
  const sides = [
    { talk: dialer, step: dialer.next(), says: said[0], hears: said[1], heard: 0 },
    { talk: listener, step: listener.next(), says: said[1], hears: said[0], heard: 0 },
  ];
  while (sides.some(({ step }) => !step.done))
    for (const side of sides) {
      const { done, value } = side.step;
      if (done || (value === undefined && side.heard === side.hears.length)) continue;
      if (value !== undefined) side.says.push(value);
      side.step = side.talk.next(value ?? side.hears[side.heard++] ?? '');
    }
}
