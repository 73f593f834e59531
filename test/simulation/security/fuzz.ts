import { BUCKET } from '../../../simulator/world.js';
import { assert, RumeurError } from '../../../src/model/base/errors.js';
import type { LinkId } from '../../../src/model/base/ids.js';
import { Random } from '../../../src/model/base/random.js';
import { computeDigest } from '../../../src/model/security/keys.js';
import { TrustStore } from '../../../src/model/security/trust-store.js';
import { KeyPair } from '../../../src/security/key-pair.js';
import { encodeMessage } from '../../../src/protocol/codec.js';
import { dial, listen, type HandshakeSteps } from '../../../src/protocol/peer-authentication.js';
import { RawPeer } from '../../tools/raw-peer.js';
import { SecureWorld, keyOf, registerAt } from './secure-world.js';
import { RECEPTION, sideOf } from './meeting.js';

/** How often what came of it. */
type Tally = Record<string, number>;

const ODD = [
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

/** A bit flipped, a piece cut out, something odd put in, or the end of another. */
function spoil(random: Random, sound: Uint8Array, other: Uint8Array): Buffer {
  const at = random.integer(0, sound.length - 1);
  const splice = (piece: Uint8Array, gone: number): Buffer =>
    Buffer.concat([sound.subarray(0, at), piece, sound.subarray(at + gone)]);
  const how = random.integer(0, 4);
  if (how < 2) return splice(Uint8Array.of((sound[at] ?? 0) ^ (1 << random.integer(0, 7))), 1);
  if (how === 2) return splice(new Uint8Array(), random.integer(1, 40));
  if (how === 3) return splice(Buffer.from(random.pick(ODD) ?? '', 'latin1'), random.integer(0, 8));
  return splice(other.subarray(random.integer(0, other.length)), sound.length);
}

/** Real signatures, of which those that come again and again are worked out once. */
class Remembering extends KeyPair {
  readonly #signed = new Map<string, string>();
  readonly #verdicts = new Map<string, boolean>();

  override sign(text: string): string {
    const signature = this.#signed.get(text) ?? super.sign(text);
    this.#signed.set(text, signature);
    return signature;
  }

  override verify(...args: Parameters<KeyPair['verify']>): boolean {
    const asked = args.join(' ');
    const verdict = this.#verdicts.get(asked) ?? super.verify(...args);
    this.#verdicts.set(asked, verdict);
    return verdict;
  }
}

/** A stranger with a key of its own, who has admitted itself in its own name and in that of the member. */
export function fuzzHandshakes(seed: number, lines: number): Tally {
  const random = Random.fromNumber(seed);
  const [member, stranger] = [new TrustStore(new Remembering()), new TrustStore(new KeyPair())];
  stranger.declare({ kind: 'admit', subject: stranger.self, name: 'stranger' });
  const own = stranger.records[0]?.json ?? '';
  const forged = own.replace(stranger.signer.publicKey, member.signer.publicKey);
  const claims = [{ path: [own] }, { path: [forged] }, { path: [], invitation: 'guessed' }].map((claim) =>
    JSON.stringify({ ...claim, macs: [computeDigest('guessed')] }),
  );
  const side = sideOf(member, {
    card: { name: 'canary', cluster: 'canary' },
    macs: (text) => [computeDigest(`secret ${text}`)],
  });
  const proofs = [dial(sideOf(stranger)), listen(sideOf(stranger), RECEPTION)].map(
    (talk) => talk.next().value as string,
  );
  const tally: Tally = {};
  for (let i = 0; i < lines; i++) {
    const script = [proofs[i % 2] ?? '', random.pick(claims) ?? ''];
    const which = random.integer(0, 1);
    script[which] = spoil(random, Buffer.from(script[which] ?? ''), Buffer.from(forged)).toString();
    const refused = refusalOf(i % 2 === 0 ? listen(side, RECEPTION) : dial(side), script);
    tally[refused] = (tally[refused] ?? 0) + 1;
  }
  assert(member.records.length === 0, 'a stranger leaves no record');
  return tally;
}

function refusalOf(talk: HandshakeSteps, script: string[]): string {
  try {
    for (let step = talk.next(); !step.done; step = talk.next(step.value ?? script.shift() ?? '')) {
      assert(step.value !== undefined || script.length > 0, 'a stranger is not asked for its card');
      assert(step.value?.includes('canary') !== true, 'a stranger hears no name');
    }
  } catch (error) {
    if (error instanceof RumeurError && error.details) return String(error.details['refused']);
    throw error;
  }
  throw new Error('a stranger was let in');
}

/** So many messages go to one cluster. */
const A_WORLD = 500;

/** A member sends, spoilt, what a cluster has really said. */
export function fuzzLinks(seed: number, messages: number): Tally {
  let ended = 0;
  for (let sent = 0; sent < messages; sent += A_WORLD)
    ended += fuzzWorld(new SecureWorld(seed * 2 ** 32 + sent));
  return { 'links ended': ended, 'put up with': messages - ended };
}

function fuzzWorld(world: SecureWorld): number {
  const { random } = world;
  const said: Uint8Array[] = [];
  world.observer.delivered = (_from, _to, _kind, bytes) => void said.push(bytes);
  const victim = world.admit();
  victim.set('early', 'sound');
  const member = world.admit(victim);
  world.pass(1000);
  member.set('late', 'sound');
  world.pass(6000);
  const { buckets = [] } = [...victim.replica.core.links.values()][0]?.hello ?? {};
  const { state } = registerAt(victim);
  let ended = 0;
  for (let i = 0; i < A_WORLD; i++) {
    const link = (1000 + ended) as LinkId;
    const isOpen = (): boolean => victim.replica.core.links.get(link)?.closing === false;
    const send = (bytes: Uint8Array): void => victim.take({ kind: 'received', messages: [{ link, bytes }] });
    if (!isOpen()) {
      // As another peer from another host each time: else it would be refused unheard.
      victim.take({
        kind: 'linkOpened',
        link,
        direction: 'in',
        remote: `host${link}`,
        identity: { key: keyOf(member), url: null },
      });
      send(
        encodeMessage(RawPeer.introduction({ cluster: 'simulated', clock: Math.floor(world.time), buckets })),
      );
      assert(isOpen(), 'each message is heard');
    }
    send(spoil(random, random.pick(said) ?? new Uint8Array(), random.pick(said) ?? new Uint8Array()));
    if (isOpen()) continue;
    victim.take({ kind: 'linkClosed', link, reason: 'ended' });
    ended++;
  }
  assert(!victim.hasLogged('component-error'), 'no message is stumbled over');
  assert(registerAt(victim).state === state, 'no record has come');
  for (const { key, value } of [...victim.view.cells(BUCKET, {})].flat())
    assert(/^(early|late) "sound"$/.test(`${key} ${value}`), `no value has come, as ${key}: ${value}`);
  return ended;
}
