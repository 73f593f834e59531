import * as z from 'zod';
import { type ErrorCode, RumeurError } from '../model/base/errors.js';
import { computeFingerprint } from '../model/security/key-fingerprint.js';
import type { TrustStore } from '../model/security/trust-store.js';
import { label, failFastList, parseAs } from '../model/security/trust-statement-schemas.js';

/** The maximum number of cluster secrets that a peer has at once. */
export const MAX_SECRETS = 4;
/**
 * The maximum number of bytes that one side may send in a handshake. It is enough for a chain of a few
 * hundred admission records.
 */
export const MAX_HANDSHAKE_BYTES = 2 ** 18;

const proof = z.object({ key: z.string().max(200), signature: z.string().max(200), clock: z.int() });
const claim = z.object({
  path: failFastList(z.string()),
  macs: failFastList(z.string()).refine(({ length }) => length <= MAX_SECRETS),
  invitation: z.string().optional(),
});
const profile = z.object({
  name: label,
  /** `null` if the peer has no config yet and adopts the inviting peer's cluster. */
  cluster: label.nullable(),
  /** Set if the peer listens on all interfaces and advertises no address. */
  port: z.int().min(1).max(65_535).optional(),
  /** Set by a temporary peer. */
  temporary: z.literal(true).optional(),
  /** Sent to an invited peer: the names of the other members, and the buckets in config format. */
  welcome: z.object({ members: failFastList(label), buckets: z.record(z.string(), z.unknown()) }).optional(),
});
export type PeerProfile = z.output<typeof profile>;

/**
 * The reasons for rejecting a handshake. Only the reason's id is sent, never its text, so that an
 * unauthenticated peer cannot inject text into the log.
 */
const REJECTIONS = {
  malformed: [
    'PROTOCOL_MISMATCH',
    'the handshake is malformed',
    'check that both peers run the same version',
  ],
  unproven: [
    'PEER_REFUSED',
    'the handshake signature is invalid',
    'check for a proxy that terminates TLS or replays traffic between the peers',
  ],
  stranger: [
    'PEER_REFUSED',
    'the two peers are not members of the same cluster',
    'run invite on a member and join on the new peer, or give both the same cluster.secretFile',
  ],
  evicted: [
    'PEER_REFUSED',
    'the key was permanently evicted',
    'delete the data directory of the evicted peer, and invite it again',
  ],
  impostor: [
    'PEER_REFUSED',
    'the peer at this address did not issue the invitation',
    'check the host and port in the invitation; its secret was not sent, so it is still valid',
  ],
  uninvited: [
    'PEER_REFUSED',
    'the invitation is unknown (a restart cancels invitations)',
    'run invite again',
  ],
  expired: ['PEER_REFUSED', 'the invitation has expired', 'run invite again'],
  used: [
    'PEER_REFUSED',
    'the invitation has already been used',
    'run invite again; if none of your peers used it, find the intruder with getPeers and evict it',
  ],
  cluster: [
    'CLUSTER_MISMATCH',
    'the two peers are configured with different cluster names',
    'set the same cluster name on both peers',
  ],
} as const satisfies Record<string, readonly [ErrorCode, message: string, hint: string]>;

export type HandshakeRejection = keyof typeof REJECTIONS;
const refusal = z.object({ refused: z.enum(Object.keys(REJECTIONS) as HandshakeRejection[]) });

export type HandshakeRole = 'dialer' | 'listener';

/** The local side of an encrypted channel whose remote side is not authenticated yet. */
export interface HandshakeContext {
  readonly trustStore: TrustStore;
  /**
   * The TLS channel binding (RFC 9266). It is unique to this connection, so a signature over it cannot be
   * replayed on another connection.
   */
  readonly binding: string;
  /** Milliseconds since 1970. */
  readonly clock: number;
  readonly profile: PeerProfile;
  /** Returns the MAC of a text under each cluster secret. */
  macs(text: string): readonly string[];
  /** Whether the config trusts this public key, either directly or through the key's certificate. */
  trusts(key: string): boolean;
}

/** The remote peer, now authenticated as a member. */
export interface HandshakeResult {
  /** The fingerprint of the remote peer's public key. */
  readonly key: string;
  readonly profile: PeerProfile;
  /** How the peer was authorized. */
  readonly by: 'record' | 'invitation' | 'secret' | 'config';
  /**
   * Set if the peer is temporary and was accepted for this connection only. Records are never deleted, so an
   * admission for each temporary peer would fill the trust store.
   */
  readonly isGuest?: true;
}

/** The invitation that a dialer presents. */
export interface HeldInvitation {
  readonly url: string;
  /** The fingerprint of the inviting peer. */
  readonly key: string;
  readonly secret: string;
  readonly maxClockDriftMs: number;
}

/** Lets a listener accept the peers that it has invited. */
export interface InvitationRedeemer {
  /**
   * Redeems a single-use invitation for the peer with this public key. Returns the reason if the invitation
   * is rejected.
   */
  redeem(secret: string, key: string): 'uninvited' | 'expired' | 'used' | undefined;
  readonly buckets: Readonly<Record<string, unknown>>;
}

/**
 * A handshake, written as a generator. It yields a line to send, or yields `undefined` to receive the next
 * line.
 * @throws RumeurError
 */
export type HandshakeSteps<T = HandshakeResult> = Generator<string | undefined, T, string>;

/**
 * Runs the dialer's side of the handshake. Both peers first prove that they own their private keys, and then
 * that they are members. Only then do they exchange profiles. docs/internals/protocol.md specifies the
 * messages.
 */
export function* dial(context: HandshakeContext, invited?: HeldInvitation): HandshakeSteps {
  const { key, clock } = yield* prove(context, 'dialer', 'listener');
  if (invited && key !== invited.key) return yield* refuse('impostor');
  if (invited && Math.abs(context.clock - clock) > invited.maxClockDriftMs)
    throw createClockDriftError(context.clock - clock);
  yield JSON.stringify({ ...buildClaim(context, 'dialer', key), invitation: invited?.secret });
  const claimed = yield* receive(claim);
  const by = invited ? 'invitation' : yield* authorize(context, 'listener', key, claimed);
  yield JSON.stringify(context.profile);
  return yield* admit(context, { key, by, profile: yield* receive(profile) }, invited?.url);
}

/**
 * Runs the listener's side of the handshake. The listener sends its MACs only after authorizing the dialer.
 * Otherwise an attacker could use the MACs to guess the cluster secret offline.
 */
export function* listen(context: HandshakeContext, redeemer: InvitationRedeemer): HandshakeSteps {
  const { key } = yield* prove(context, 'listener', 'dialer');
  const claimed = yield* receive(claim);
  const { invitation } = claimed;
  const rejection = invitation === undefined ? undefined : redeemer.redeem(invitation, key);
  if (rejection) return yield* refuse(rejection);
  const by = invitation === undefined ? yield* authorize(context, 'dialer', key, claimed) : 'invitation';
  yield JSON.stringify(buildClaim(context, 'listener', key));
  const result = yield* admit(context, { key, by, profile: yield* receive(profile) });
  const welcome =
    by === 'invitation' ? { members: listOtherMembers(context, key), buckets: redeemer.buckets } : undefined;
  yield JSON.stringify({ ...context.profile, welcome } satisfies PeerProfile);
  return result;
}

/** Builds the text that a peer signs. The text includes the role, to prevent reflection attacks. */
const buildSignedText = ({ binding }: HandshakeContext, role: HandshakeRole): string =>
  `rumeur ${role}\n${binding}`;

function* prove(
  context: HandshakeContext,
  ours: HandshakeRole,
  theirs: HandshakeRole,
): HandshakeSteps<{ key: string; clock: number }> {
  const { signer } = context.trustStore;
  yield JSON.stringify({
    key: signer.publicKey,
    signature: signer.sign(buildSignedText(context, ours)),
    clock: context.clock,
  });
  const received = yield* receive(proof);
  if (!signer.verify(received.key, buildSignedText(context, theirs), received.signature))
    return yield* refuse('unproven');
  const key = computeFingerprint(received.key);
  return context.trustStore.state.isEvicted(key) ? yield* refuse('evicted') : { key, clock: received.clock };
}

/**
 * Builds the local peer's proof of membership. The proof includes the chain of admission records that leads
 * from the remote peer to the local peer. The remote peer may have missed those records while it was offline.
 */
function buildClaim(context: HandshakeContext, role: HandshakeRole, to: string): z.output<typeof claim> {
  const { state, self } = context.trustStore;
  const path = state.isMember(to) ? state.path(to, self) : [];
  return { path: path.map(({ json }) => json), macs: [...context.macs(buildSignedText(context, role))] };
}

function* authorize(
  context: HandshakeContext,
  role: HandshakeRole,
  key: string,
  { path, macs }: z.output<typeof claim>,
): HandshakeSteps<HandshakeResult['by']> {
  const { trustStore } = context;
  if (!trustStore.state.isMember(key)) trustStore.addAdmissionPath(path);
  if (trustStore.state.isMember(key)) return 'record';
  if (context.trusts(key)) return 'config';
  // No constant-time comparison is needed. The MACs differ on every connection, and an attacker gets only one
  // attempt per connection.
  if (context.macs(buildSignedText(context, role)).some((mac) => macs.includes(mac))) return 'secret';
  return yield* refuse('stranger');
}

function* admit(
  { trustStore, profile: { cluster } }: HandshakeContext,
  result: HandshakeResult,
  url?: string,
): HandshakeSteps {
  const { key, by, profile: theirs } = result;
  if (cluster !== null && (theirs.cluster ?? cluster) !== cluster) return yield* refuse('cluster');
  if (theirs.temporary && (by === 'secret' || by === 'config'))
    return trustStore.state.isEvicted(key) ? yield* refuse('evicted') : { ...result, isGuest: true };
  // A dialer with an invitation gets a new admission record even if its public key already belongs to a
  // member. This lets an invitation reconnect two groups of members that an eviction has separated.
  if (by === 'invitation' || (by !== 'record' && !trustStore.state.isMember(key)))
    trustStore.declare({ kind: 'admit', subject: key, name: theirs.name, url });
  // An eviction may have arrived during the handshake.
  return trustStore.state.isMember(key) ? result : yield* refuse('evicted');
}

const listOtherMembers = ({ trustStore }: HandshakeContext, key: string): string[] =>
  [...trustStore.state.members].flatMap(([other, name]) => (other === key ? [] : name));

function* receive<T>(shape: z.ZodType<T>): HandshakeSteps<T> {
  const line = yield undefined;
  const received = parseAs(shape, line);
  if (received) return received;
  const refused = parseAs(refusal, line)?.refused;
  if (refused) throw createRejectionError(refused, 'the remote peer');
  return yield* refuse('malformed');
}

function* refuse(refused: HandshakeRejection): HandshakeSteps<never> {
  yield JSON.stringify({ refused });
  throw createRejectionError(refused, 'this peer');
}

function createRejectionError(
  refused: HandshakeRejection,
  rejectedBy: 'this peer' | 'the remote peer',
): RumeurError {
  const [code, message, hint] = REJECTIONS[refused];
  return new RumeurError(code, `refused by ${rejectedBy}: ${message}`, { hint, details: { refused } });
}

/**
 * Creates the error for a joining peer whose clock is too far off. The handshake itself would succeed, but
 * the new member would be unable to write.
 */
const createClockDriftError = (leadMs: number): RumeurError =>
  new RumeurError(
    'CLOCK_DRIFT',
    `the local clock is ${Math.round(Math.abs(leadMs) / 1000)} s ${leadMs > 0 ? 'ahead of' : 'behind'} the inviting peer's clock`,
    {
      hint: 'correct the wrong clock (timedatectl set-ntp true) and join again; the invitation is still valid',
    },
  );
