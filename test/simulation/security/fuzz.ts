import { BUCKET } from '../../../simulator/world.ts';
import { assert, RumeurError } from '../../../src/model/base/errors.ts';
import type { LinkId } from '../../../src/model/base/ids.ts';
import { Random } from '../../../src/model/base/random.ts';
import { computeDigest } from '../../../src/model/security/key-fingerprint.ts';
import { TrustStore } from '../../../src/model/security/trust-store.ts';
import { KeyPair } from '../../../src/security/key-pair.ts';
import { encodeMessage } from '../../../src/protocol/codec.ts';
import { dial, listen, type HandshakeSteps } from '../../../src/protocol/peer-authentication.ts';
import { RawPeer } from '../../tools/raw-peer.ts';
import { SecureWorld, getKey, getTrustStore } from './secure-world.ts';
import { REDEEMER, buildHandshakeContext } from './handshake.ts';

/** Counts by outcome. */
type OutcomeCounts = Record<string, number>;

const MUTATIONS = ['flip', 'flip', 'remove', 'insert', 'splice'] as const;

const UNUSUAL_TOKENS = [
  'null',
  '[]',
  '{}',
  '""',
  '-1',
  '1e999',
  '"__proto__":',
  '\\u0000',
  ',',
  '\xff\xff\xff\xff',
  '\xdd',
  '\0',
];

/**
 * Mutates a message: flips a bit, removes bytes, inserts an unusual token, or splices in the end of `other`.
 */
function mutate(random: Random, valid: Uint8Array, other: Uint8Array): Buffer {
  const at = random.integer(0, valid.length - 1);
  const splice = (piece: Uint8Array, gone: number): Buffer =>
    Buffer.concat([valid.subarray(0, at), piece, valid.subarray(at + gone)]);
  const mutation = MUTATIONS[random.integer(0, MUTATIONS.length - 1)];
  if (mutation === 'flip') {
    const bit = 1 << random.integer(0, 7);
    const flipped = (valid[at] ?? 0) ^ bit;
    return splice(Uint8Array.of(flipped), 1);
  }
  if (mutation === 'remove') return splice(new Uint8Array(), random.integer(1, 40));
  if (mutation === 'insert') {
    const token = random.pick(UNUSUAL_TOKENS) ?? '';
    return splice(Buffer.from(token, 'latin1'), random.integer(0, 8));
  }
  const tail = other.subarray(random.integer(0, other.length));
  return splice(tail, valid.length);
}

/** A real key pair that caches its signatures and verifications. */
class CachingKeyPair extends KeyPair {
  readonly #signed = new Map<string, string>();
  readonly #verified = new Map<string, boolean>();

  override sign(text: string): string {
    const signature = this.#signed.get(text) ?? super.sign(text);
    this.#signed.set(text, signature);
    return signature;
  }

  override verify(...args: Parameters<KeyPair['verify']>): boolean {
    const asked = args.join(' ');
    const isValid = this.#verified.get(asked) ?? super.verify(...args);
    this.#verified.set(asked, isValid);
    return isValid;
  }
}

/**
 * Fuzzes the handshake from the side of an unknown peer. That peer presents a self-signed admission record, a
 * record forged in the name of a real member, or a guessed invitation.
 */
export function fuzzHandshakes(seed: number, lines: number): OutcomeCounts {
  const random = Random.fromNumber(seed);
  const member = new TrustStore(new CachingKeyPair());
  const stranger = new TrustStore(new KeyPair());
  stranger.declare({ kind: 'admit', subject: stranger.self, name: 'stranger' });
  const own = stranger.records[0]?.json ?? '';
  const forged = own.replace(stranger.signer.publicKey, member.signer.publicKey);
  const claims = [{ path: [own] }, { path: [forged] }, { path: [], invitation: 'guessed' }].map((claim) =>
    JSON.stringify({ ...claim, macs: [computeDigest('guessed')] }),
  );
  const side = buildHandshakeContext(member, {
    profile: { name: 'canary', cluster: 'canary' },
    macs: (text) => [computeDigest(`secret ${text}`)],
  });
  const proofs = [
    dial(buildHandshakeContext(stranger)),
    listen(buildHandshakeContext(stranger), REDEEMER),
  ].map((handshake) => handshake.next().value as string);
  const tally: OutcomeCounts = {};
  for (let i = 0; i < lines; i++) {
    const script = [proofs[i % 2] ?? '', random.pick(claims) ?? ''];
    const which = random.integer(0, 1);
    const line = Buffer.from(script[which] ?? '');
    script[which] = mutate(random, line, Buffer.from(forged)).toString();
    const handshake = i % 2 === 0 ? listen(side, REDEEMER) : dial(side);
    const refused = runUntilRefused(handshake, script);
    tally[refused] = (tally[refused] ?? 0) + 1;
  }
  assert(member.records.length === 0, 'an unknown peer must not leave a trust record');
  return tally;
}

function runUntilRefused(handshake: HandshakeSteps, script: string[]): string {
  try {
    let step = handshake.next();
    while (!step.done) {
      const sentLine = step.value;
      if (sentLine === undefined) {
        const reply = script.shift();
        assert(reply !== undefined, 'an unknown peer must not be asked for its details');
        step = handshake.next(reply);
      } else {
        assert(!sentLine.includes('canary'), 'an unknown peer must not receive any name');
        step = handshake.next(sentLine);
      }
    }
  } catch (error) {
    if (error instanceof RumeurError && error.details) return String(error.details['refused']);
    throw error;
  }
  throw new Error('an unknown peer was admitted');
}

/** Number of messages sent to each simulated cluster. */
const MESSAGES_PER_WORLD = 500;

/** Fuzzes an authenticated link: a member sends mutated copies of real messages. */
export function fuzzLinks(seed: number, messages: number): OutcomeCounts {
  let ended = 0;
  for (let sent = 0; sent < messages; sent += MESSAGES_PER_WORLD) {
    ended += fuzzWorld(new SecureWorld(seed * 2 ** 32 + sent));
  }
  return { 'links ended': ended, tolerated: messages - ended };
}

function fuzzWorld(world: SecureWorld): number {
  const { random } = world;
  world.network.allowsMalformed = true;
  const captured: Uint8Array[] = [];
  world.observer.delivered = (_from, _to, _kind, bytes) => void captured.push(bytes);
  const victim = world.admit();
  victim.set('early', 'sound');
  const member = world.admit(victim);
  world.advance(1000);
  member.set('late', 'sound');
  world.advance(6000);
  const [memberLink] = victim.replica.core.links.values();
  const buckets = memberLink?.hello?.buckets ?? [];
  const pickCaptured = (): Uint8Array => random.pick(captured) ?? new Uint8Array();
  const { version } = getTrustStore(victim);
  let ended = 0;
  for (let i = 0; i < MESSAGES_PER_WORLD; i++) {
    const link = (1000 + ended) as LinkId;
    const isOpen = (): boolean => victim.replica.core.links.get(link)?.closing === false;
    const send = (bytes: Uint8Array): void => victim.take({ kind: 'received', messages: [{ link, bytes }] });
    if (!isOpen()) {
      // Reconnect with a new peer id and host, because the victim would refuse the previous ones.
      victim.take({
        kind: 'linkOpened',
        link,
        direction: 'in',
        remote: `host${link}`,
        identity: { key: getKey(member), url: null },
      });
      const hello = RawPeer.buildHello({ cluster: 'simulated', clock: Math.floor(world.time), buckets });
      send(encodeMessage(hello));
      assert(isOpen(), 'the link must be open for each message');
    }
    send(mutate(random, pickCaptured(), pickCaptured()));
    if (isOpen()) continue;
    victim.take({ kind: 'linkClosed', link, reason: 'ended' });
    ended++;
  }
  assert(getTrustStore(victim).version === version, 'no message may add a trust record');
  for (const { key, value } of [...victim.view.cells(BUCKET, {})].flat()) {
    assert(
      /^(early|late) "sound"$/.test(`${key} ${value}`),
      `no message may add a value, but found ${key}: ${value}`,
    );
  }
  return ended;
}
