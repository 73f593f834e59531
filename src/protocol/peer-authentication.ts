import * as z from 'zod';
import { type ErrorCode, RumeurError } from '../model/base/errors.js';
import { computeFingerprint } from '../model/security/keys.js';
import type { TrustStore } from '../model/security/trust-store.js';
import { label, listOf, parseAs } from '../model/security/signed-record.js';

/** Secrets that a peer has at a time. */
export const MAX_SECRETS = 4;
/** All that one side says in a handshake, in bytes: a path of some hundred admissions. */
export const MAX_HANDSHAKE_BYTES = 2 ** 18;

const proof = z.object({ key: z.string().max(200), signature: z.string().max(200), clock: z.int() });
const claim = z.object({
  path: listOf(z.string()),
  macs: listOf(z.string()).refine(({ length }) => length <= MAX_SECRETS),
  invitation: z.string().optional(),
});
const card = z.object({
  name: label,
  /** `null`: it has no config yet, and takes that of who has invited it. */
  cluster: label.nullable(),
  /** Where it listens on all its addresses, and advertises none. */
  port: z.int().min(1).max(65_535).optional(),
  /** For who was invited: the names of the other members, and the buckets as a config has them. */
  welcome: z.object({ members: listOf(label), buckets: z.record(z.string(), z.unknown()) }).optional(),
});
export type PeerProfile = z.output<typeof card>;

/** Only the word travels: a stranger is to put no text into our log. */
const REJECTIONS = {
  malformed: ['PROTOCOL_MISMATCH', 'the handshake makes no sense', 'are both of the same version?'],
  unproven: ['PEER_REFUSED', 'a key was not proven', 'something between the two opens TLS, or replays'],
  stranger: [
    'PEER_REFUSED',
    'the two are not members of one cluster',
    'run invite at a member and join at the new one, or give both the same cluster.secretFile',
  ],
  evicted: [
    'PEER_REFUSED',
    'the key was evicted, and never comes back',
    'delete the data directory of the evicted peer, and invite it anew',
  ],
  impostor: [
    'PEER_REFUSED',
    'another key answers there than the one that has invited',
    'check host and port in the invitation; nothing was given away, and it is still good',
  ],
  uninvited: ['PEER_REFUSED', 'the invitation is unknown: a restart ends them', 'run invite again'],
  expired: ['PEER_REFUSED', 'the invitation has expired', 'run invite again'],
  used: [
    'PEER_REFUSED',
    'the invitation was used already',
    'run invite again; if nobody of yours has used it, look at getPeers and evict who has',
  ],
  cluster: ['CLUSTER_MISMATCH', 'the two configs name different clusters', 'give both the same cluster'],
} as const satisfies Record<string, readonly [ErrorCode, message: string, hint: string]>;

export type HandshakeRejection = keyof typeof REJECTIONS;
const refusal = z.object({ refused: z.enum(Object.keys(REJECTIONS) as HandshakeRejection[]) });

export type HandshakeRole = 'dialer' | 'listener';

/** One side of a channel that is encrypted, and of whose other side nothing is known yet. */
export interface HandshakeContext {
  readonly trustStore: TrustStore;
  /** Equal at the two ends of this channel, and at no other (RFC 9266): what is signed with it cannot be replayed or passed on. */
  readonly binding: string;
  /** Milliseconds since 1970. */
  readonly clock: number;
  readonly card: PeerProfile;
  /** A text under each secret of the cluster. */
  macs(text: string): readonly string[];
  /** Whether the config lets this key in: by its list, or by the certificate that came with it. */
  trusts(key: string): boolean;
}

/** Who is at the other end: a member, by now. */
export interface HandshakeResult {
  /** Its fingerprint. */
  readonly key: string;
  readonly card: PeerProfile;
  /** What it was let in by. */
  readonly by: 'record' | 'invitation' | 'secret' | 'config';
}

/** What a dialer holds that was invited. */
export interface HeldInvitation {
  readonly url: string;
  /** The fingerprint of who has invited. */
  readonly key: string;
  readonly secret: string;
  readonly maxClockDriftMs: number;
}

/** What a listener needs for those that it has invited. */
export interface InvitationRedeemer {
  /** Spends an invitation on this key. @returns why it cannot be */
  redeem(secret: string, key: string): 'uninvited' | 'expired' | 'used' | undefined;
  readonly buckets: Readonly<Record<string, unknown>>;
}

/** Yields a line to say, or `undefined` to be given the next one that was heard. @throws RumeurError */
export type HandshakeSteps<T = HandshakeResult> = Generator<string | undefined, T, string>;

/** Each proves its key; each shows why it belongs; only then each says who it is. docs/internals/protocol.md has the lines. */
export function* dial(side: HandshakeContext, invited?: HeldInvitation): HandshakeSteps {
  const { key, clock } = yield* prove(side, 'dialer', 'listener');
  if (invited && key !== invited.key) return yield* refuse('impostor');
  if (invited && Math.abs(side.clock - clock) > invited.maxClockDriftMs)
    throw createClockDriftError(side.clock - clock);
  yield JSON.stringify({ ...buildClaim(side, 'dialer', key), invitation: invited?.secret });
  const claimed = yield* receive(claim);
  const by = invited ? 'invitation' : yield* authorize(side, 'listener', key, claimed);
  yield JSON.stringify(side.card);
  return yield* admit(side, { key, by, card: yield* receive(card) }, invited?.url);
}

/** It claims nothing before the dialer is let in: else anybody could fetch a MAC, and guess the secret at home. */
export function* listen(side: HandshakeContext, redeemer: InvitationRedeemer): HandshakeSteps {
  const { key } = yield* prove(side, 'listener', 'dialer');
  const claimed = yield* receive(claim);
  const { invitation } = claimed;
  const wrong = invitation === undefined ? undefined : redeemer.redeem(invitation, key);
  if (wrong) return yield* refuse(wrong);
  const by = invitation === undefined ? yield* authorize(side, 'dialer', key, claimed) : 'invitation';
  yield JSON.stringify(buildClaim(side, 'listener', key));
  const result = yield* admit(side, { key, by, card: yield* receive(card) });
  const welcome =
    by === 'invitation' ? { members: listOtherMembers(side, key), buckets: redeemer.buckets } : undefined;
  yield JSON.stringify({ ...side.card, welcome } satisfies PeerProfile);
  return result;
}

/** With the role, so that nobody can hand our own words back to us. */
const buildSignedText = ({ binding }: HandshakeContext, role: HandshakeRole): string =>
  `rumeur ${role}\n${binding}`;

function* prove(
  side: HandshakeContext,
  ours: HandshakeRole,
  theirs: HandshakeRole,
): HandshakeSteps<{ key: string; clock: number }> {
  const { signer } = side.trustStore;
  yield JSON.stringify({
    key: signer.publicKey,
    signature: signer.sign(buildSignedText(side, ours)),
    clock: side.clock,
  });
  const received = yield* receive(proof);
  if (!signer.verify(received.key, buildSignedText(side, theirs), received.signature))
    return yield* refuse('unproven');
  const key = computeFingerprint(received.key);
  return side.trustStore.state.isEvicted(key) ? yield* refuse('evicted') : { key, clock: received.clock };
}

/** A member that was away does not know who has come since: it is shown the way from itself to us. */
function buildClaim(side: HandshakeContext, role: HandshakeRole, to: string): z.output<typeof claim> {
  const { state, self } = side.trustStore;
  const path = state.isMember(to) ? state.path(to, self) : [];
  return { path: path.map(({ json }) => json), macs: [...side.macs(buildSignedText(side, role))] };
}

function* authorize(
  side: HandshakeContext,
  role: HandshakeRole,
  key: string,
  { path, macs }: z.output<typeof claim>,
): HandshakeSteps<HandshakeResult['by']> {
  const { trustStore } = side;
  if (!trustStore.state.isMember(key)) trustStore.addAdmissionPath(path);
  if (trustStore.state.isMember(key)) return 'record';
  if (side.trusts(key)) return 'config';
  // How long this takes tells nothing: each channel has other MACs, and one try.
  if (side.macs(buildSignedText(side, role)).some((mac) => macs.includes(mac))) return 'secret';
  return yield* refuse('stranger');
}

function* admit(
  { trustStore, card: { cluster } }: HandshakeContext,
  result: HandshakeResult,
  url?: string,
): HandshakeSteps {
  const { key, by, card: theirs } = result;
  if (cluster !== null && (theirs.cluster ?? cluster) !== cluster) return yield* refuse('cluster');
  // An invitation counts whatever is known: it is also what joins again the parts that an eviction has left apart.
  if (by === 'invitation' || (by !== 'record' && !trustStore.state.isMember(key)))
    trustStore.declare({ kind: 'admit', subject: key, name: theirs.name, url });
  // An eviction may have come while the two talked.
  return trustStore.state.isMember(key) ? result : yield* refuse('evicted');
}

const listOtherMembers = ({ trustStore }: HandshakeContext, key: string): string[] =>
  [...trustStore.state.members].flatMap(([other, name]) => (other === key ? [] : name));

function* receive<T>(shape: z.ZodType<T>): HandshakeSteps<T> {
  const line = yield undefined;
  const received = parseAs(shape, line);
  if (received) return received;
  const refused = parseAs(refusal, line)?.refused;
  if (refused) throw createRejectionError(refused, 'there');
  return yield* refuse('malformed');
}

function* refuse(refused: HandshakeRejection): HandshakeSteps<never> {
  yield JSON.stringify({ refused });
  throw createRejectionError(refused, 'here');
}

function createRejectionError(refused: HandshakeRejection, where: 'here' | 'there'): RumeurError {
  const [code, message, hint] = REJECTIONS[refused];
  return new RumeurError(code, `refused ${where}: ${message}`, { hint, details: { refused } });
}

/** Keys have no date, but writes do: it would be a member that can write nothing. */
const createClockDriftError = (leadMs: number): RumeurError =>
  new RumeurError(
    'CLOCK_DRIFT',
    `the clock here is ${Math.round(Math.abs(leadMs) / 1000)} s ${leadMs > 0 ? 'ahead of' : 'behind'} that of who has invited`,
    {
      hint: 'set the wrong one right (timedatectl set-ntp true), and join again: the invitation is still good',
    },
  );
