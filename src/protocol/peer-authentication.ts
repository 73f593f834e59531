import * as z from 'zod';
import { type ErrorCode, RumeurError } from '../model/base/errors.js';
import { DIAL_FAILURES, HANDSHAKE_REFUSAL } from '../model/links/dial-failures.js';
import { findPeerPath } from '../model/security/admission-paths.js';
import {
  awaitsFirstSync,
  describeHistory,
  findHistoryConflict,
  followHistory,
  isForming,
  type RemoteHistory,
  trustHistory,
} from '../model/security/trust-history.js';
import { computeFingerprint } from '../model/security/key-fingerprint.js';
import type { TrustStore } from '../model/security/trust-store.js';
import { applyAppeal, buildAppeal, MAX_APPEAL_RECORDS } from '../model/security/record-intake.js';
import type { PeerAccess } from '../model/security/role.js';
import { findOldestRoot } from '../model/security/seniority.js';
import {
  type ClusterRoot,
  clusterRoot,
  label,
  failFastList,
  parseAs,
  type StatementOf,
} from '../model/security/trust-statement-schemas.js';
import { MAX_KEY_TEXT_LENGTH } from './limits.js';

/** The maximum number of cluster secrets that a peer has at once. */
export const MAX_SECRETS = 4;
/**
 * The maximum number of bytes that one side may send in a handshake. It is enough for a chain of a few
 * hundred admission records.
 */
export const MAX_HANDSHAKE_BYTES = 2 ** 18;

const proof = z.object({
  key: z.string().max(MAX_KEY_TEXT_LENGTH),
  signature: z.string().max(MAX_KEY_TEXT_LENGTH),
  clock: z.int(),
  /** Evictions that the receiver may lack. See `applyAppeal`. */
  appeal: failFastList(z.string())
    .refine(({ length }) => length <= MAX_APPEAL_RECORDS)
    .optional(),
});
const claim = z.object({
  ...trustHistory.shape,
  path: failFastList(z.string()),
  macs: failFastList(z.string()).refine(({ length }) => length <= MAX_SECRETS),
  invitation: z.string().optional(),
  mustStayAdmin: z.boolean().optional(),
});
const profile = z.object({
  name: label,
  /** `null` if the peer has no config yet and adopts the inviting peer's cluster. */
  cluster: label.nullable(),
  /** Set if the peer listens on all interfaces and advertises no address. */
  port: z.int().min(1).max(65_535).optional(),
  /** Set by a temporary peer. */
  temporary: z.literal(true).optional(),
  root: clusterRoot.optional(),
  /** For an invited peer: the names of the other members, the buckets in config format, and its admission. */
  welcome: z
    .object({
      members: failFastList(label),
      buckets: z.record(z.string(), z.unknown()),
      admission: z.string().optional(),
    })
    .optional(),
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
    DIAL_FAILURES.notMembers,
    'run invite on a member and join on the new peer, or give both the same cluster.secretFile',
  ],
  evicted: [
    'PEER_REFUSED',
    'the key was permanently evicted',
    'delete the data directory of the evicted peer, and invite it again',
  ],
  forgotten: [
    'PEER_REFUSED',
    'the key left the cluster long ago, and the cluster has dropped its records',
    'stop the old peer, delete the folder "keys" in its data directory, and let it join again; it keeps its data',
  ],
  unrelated: [
    'PEER_REFUSED',
    'the peers belong to two clusters that cannot merge, because old security records have been dropped',
    'for each peer of one cluster: stop it, delete the folder "keys" in its data directory, and let it join the other cluster',
  ],
  outdated: [
    'PEER_REFUSED',
    'the key has joined through a peer with outdated security records',
    'if this persists, run invite on a current admin and join on the refused peer',
  ],
  postdated: [
    'PEER_REFUSED',
    'the security checkpoint of the cluster is dated after the clock of the joining peer',
    'correct that clock, and join again; if it is correct, join at another peer',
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
  demotion: [
    'PEER_REFUSED',
    'the peer is an admin, and an invitation cannot make it a member',
    'evict the peer, delete its data directory, and invite it again',
  ],
  established: [
    'PEER_REFUSED',
    'the invited peer has data, buckets or peers of its own, which it would lose with the role "member"',
    'invite it as an admin; or export its data, empty its data directory, and invite it again',
  ],
  restricted: [
    'PEER_REFUSED',
    'a peer with the role "member" issued the invitation',
    'run invite on an admin',
  ],
  cluster: ['CLUSTER_MISMATCH', DIAL_FAILURES.otherClusterName, 'set the same cluster name on both peers'],
} as const satisfies Record<string, readonly [ErrorCode, message: string, hint: string]>;

type HandshakeRejection = keyof typeof REJECTIONS;
const refusal = z.object({ refused: z.enum(Object.keys(REJECTIONS) as HandshakeRejection[]) });

export type HandshakeRole = 'dialer' | 'listener';

/** Admits a peer without an invitation: the config trusts its key, or it knows the cluster secret. */
type Credential = 'config' | 'secret';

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
   * Set if the peer is temporary and was accepted for this connection only. It adds no record to the
   * trust store.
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
  /** Whether the dialer has writes or signed records that it would lose if it got the role `member`. */
  readonly mustStayAdmin?: boolean;
}

/** Lets a listener accept the peers that it has invited. */
export interface InvitationRedeemer {
  /**
   * Redeems a single-use invitation for the peer with this public key. Returns the reason if the invitation
   * is rejected.
   */
  redeem(secret: string, key: string): 'uninvited' | 'expired' | 'used' | undefined;
  /** Returns the role and the labels of an invitation that `redeem` has accepted. */
  getAccess(secret: string): PeerAccess;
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
  const { trustStore } = context;
  const { key, clock } = yield* prove(context, 'dialer', 'listener');
  if (invited && key !== invited.key) return yield* refuse('impostor');
  if (invited && trustStore.state.getRole(key) === 'member') return yield* refuse('restricted');
  if (invited && Math.abs(context.clock - clock) > invited.maxClockDriftMs) {
    throw createClockDriftError(context.clock - clock);
  }
  yield JSON.stringify({
    ...buildClaim(context, 'dialer', key),
    invitation: invited?.secret,
    mustStayAdmin: invited?.mustStayAdmin,
  });
  const claimed = yield* receive(claim);
  const credential = findCredential(context, 'listener', key, claimed);
  const by = invited ? 'invitation' : yield* authorize(context, key, claimed, credential);
  const hasCredential = credential !== undefined;
  // An operator who runs `join` chooses whom this peer believes.
  const isInviter = (): boolean => invited !== undefined || joinsThrough(context, key, hasCredential);
  const remote = { history: claimed, clock, hasCredential, hasInvitation: by === 'invitation', isInviter };
  yield* checkHistory(context, key, remote);
  yield JSON.stringify({ ...context.profile, root: proposeRoot(context) } satisfies PeerProfile);
  const remoteProfile = yield* receive(profile);
  const result = toResult(key, by, remoteProfile);
  const { welcome, root } = result.profile;
  if (invited && welcome?.admission !== undefined) {
    trustStore.add(welcome.admission, (signer, { subject }) => signer === key && subject === trustStore.self);
  }
  const invitationFields = invited ? { url: invited.url, root } : {};
  yield* admit(context, result, remote, invitationFields);
  return result;
}

/**
 * Runs the listener's side of the handshake. The listener sends its MACs only after authorizing the dialer.
 * Otherwise an attacker could use the MACs to guess the cluster secret offline.
 */
export function* listen(context: HandshakeContext, redeemer: InvitationRedeemer): HandshakeSteps {
  const { key, clock } = yield* prove(context, 'listener', 'dialer');
  const claimed = yield* receive(claim);
  const { invitation } = claimed;
  let access: PeerAccess | undefined;
  if (invitation !== undefined) {
    const rejection = redeemer.redeem(invitation, key);
    if (rejection) return yield* refuse(rejection);
    access = redeemer.getAccess(invitation);
  }
  // An admission without a role admits an admin.
  const role = access?.role === 'member' ? access.role : undefined;
  if (role === 'member' && context.trustStore.state.getRole(key) === 'admin') {
    return yield* refuse('demotion');
  }
  if (role === 'member' && claimed.mustStayAdmin) return yield* refuse('established');
  const credential = findCredential(context, 'dialer', key, claimed);
  const by = access ? 'invitation' : yield* authorize(context, key, claimed, credential);
  const hasCredential = credential !== undefined;
  const isInviter = (): boolean =>
    role !== 'member' && joinsThrough(context, key, hasCredential || by === 'invitation');
  const remote = { history: claimed, clock, hasCredential, hasInvitation: by === 'invitation', isInviter };
  yield* checkHistory(context, key, remote);
  yield JSON.stringify(buildClaim(context, 'listener', key));
  const remoteProfile = yield* receive(profile);
  const result = toResult(key, by, remoteProfile);
  const invitationFields = access ? { role, labels: access.labels, root: proposeRoot(context) } : {};
  const admission = yield* admit(context, result, remote, invitationFields);
  const welcome = access && { members: listOtherMembers(context, key), buckets: redeemer.buckets, admission };
  yield JSON.stringify({ ...context.profile, root: proposeRoot(context), welcome } satisfies PeerProfile);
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
  const appeal = buildAppeal(context.trustStore);
  yield JSON.stringify({
    key: signer.publicKey,
    signature: signer.sign(buildSignedText(context, ours)),
    clock: context.clock,
    ...(appeal.length > 0 && { appeal }),
  });
  const received = yield* receive(proof);
  if (!signer.verify(received.key, buildSignedText(context, theirs), received.signature)) {
    return yield* refuse('unproven');
  }
  const key = computeFingerprint(received.key);
  applyAppeal(context.trustStore, key, received.appeal ?? []);
  if (context.trustStore.state.isEvicted(key)) return yield* refuse('evicted');
  return { key, clock: received.clock };
}

/**
 * Builds the local peer's proof of membership. The proof includes the chain of admission records that leads
 * from the remote peer to the local peer. The remote peer may have missed those records while it was offline.
 */
function buildClaim(context: HandshakeContext, role: HandshakeRole, to: string): z.output<typeof claim> {
  const { state, self } = context.trustStore;
  const path = state.isMember(to) ? findPeerPath(state, to, self) : [];
  const macs = context.macs(buildSignedText(context, role));
  return { path, macs: [...macs], ...describeHistory(context.trustStore, to, context.profile.temporary) };
}

/** A credential admits an admin, so a peer with the role `member` accepts none. */
function findCredential(
  context: HandshakeContext,
  role: HandshakeRole,
  key: string,
  { macs }: z.output<typeof claim>,
): Credential | undefined {
  if (context.trustStore.state.isRestricted) return undefined;
  if (context.trusts(key)) return 'config';
  // No constant-time comparison is needed. The MACs differ on every connection, and an attacker gets only one
  // attempt per connection.
  const expectedMacs = context.macs(buildSignedText(context, role));
  const knowsSecret = expectedMacs.some((mac) => macs.includes(mac));
  return knowsSecret ? 'secret' : undefined;
}

function* authorize(
  { trustStore }: HandshakeContext,
  key: string,
  { path, origin }: z.output<typeof claim>,
  credential: Credential | undefined,
): HandshakeSteps<HandshakeResult['by']> {
  if (!trustStore.state.isMember(key)) trustStore.addAdmissionPath(path);
  if (trustStore.state.isMember(key)) return 'record';
  if (credential) return credential;
  const isForgotten = trustStore.state.checkpoint?.hasForgotten(key, origin);
  return yield* refuse(isForgotten ? 'forgotten' : 'stranger');
}

function* checkHistory(
  { trustStore, clock }: HandshakeContext,
  key: string,
  remote: RemoteHistory,
): HandshakeSteps<void> {
  const conflict = findHistoryConflict(trustStore, key, remote, clock);
  if (conflict) yield* refuse(conflict);
}

/**
 * Whether the local peer is still joining, and may do so through `key`. An established peer checks every
 * checkpoint. A credential admits only a junior admin, but a forged checkpoint would outlast any eviction.
 * @param isAdmissible whether the remote peer has shown more than its key, which may be stolen
 */
function joinsThrough({ trustStore, clock }: HandshakeContext, key: string, isAdmissible: boolean): boolean {
  const { state, self } = trustStore;
  if (state.getRole(key) === 'member') return false;
  if (isAdmissible && isForming(trustStore, clock)) return true;
  if (!awaitsFirstSync(trustStore)) return false;
  // The inviter may have adopted a checkpoint since. It is the first key that this peer has admitted.
  const first = trustStore.records.find(({ by, statement }) => by === self && statement.kind === 'admit');
  return first?.statement.subject === key;
}

/** Returns the root that this peer proposes. Before its first admission, that is its own key. */
const proposeRoot = ({ trustStore: { state, self }, clock }: HandshakeContext): ClusterRoot =>
  state.root ?? { key: self, at: clock };

/** Peers that start at the same time agree on the oldest root. An established cluster keeps its root. */
function chooseRoot(context: HandshakeContext, theirs: PeerProfile): ClusterRoot | undefined {
  const own = proposeRoot(context);
  if (context.profile.temporary) return theirs.root;
  if (theirs.temporary) return own;
  return isForming(context.trustStore, context.clock) ? findOldestRoot([own, theirs.root]) : own;
}

type AdmissionFields = Partial<StatementOf<'admit'>>;

/**
 * Signs the admission of the remote peer, if it needs one.
 * @param invitationFields the fields that an invitation adds to the admission
 * @returns the new record, if any
 */
function* admit(
  context: HandshakeContext,
  result: HandshakeResult,
  { history, clock: remoteClock, hasCredential, isInviter }: RemoteHistory,
  invitationFields: AdmissionFields,
): HandshakeSteps<string | undefined> {
  const { key, profile: theirs, isGuest } = result;
  const { trustStore, clock } = context;
  const { cluster } = context.profile;
  const areBothNamed = cluster !== null && theirs.cluster !== null;
  if (areBothNamed && theirs.cluster !== cluster) return yield* refuse('cluster');
  const { state } = trustStore;
  if (isGuest) {
    if (state.isEvicted(key)) return yield* refuse('evicted');
    return undefined;
  }
  const root = invitationFields.root ?? chooseRoot(context, theirs);
  const mayOffer = isInviter() && !state.isEvicted(key);
  if (mayOffer) followHistory(trustStore, history);
  const offered = mayOffer ? history.checkpoint : undefined;
  let record: string | undefined;
  if (needsAdmission(trustStore, result, hasCredential, root)) {
    // The record must be dated after the key's last invitation and the cutoff, even if the clock is behind.
    const latest = Math.max(state.getInvitationTime(key), state.cutoff, offered?.cutoff ?? 0);
    // A clock before the cutoff is wrong. With its date, a concurrent checkpoint would void the admission.
    const now = clock > state.cutoff ? clock : remoteClock;
    const at = Math.max(now, latest + 1);
    record = trustStore.declare({
      kind: 'admit',
      subject: key,
      name: theirs.name,
      at,
      ...invitationFields,
      root,
      origin: state.isMember(key) ? undefined : history.origin,
      offered,
    });
  }
  // An eviction may have arrived during the handshake.
  if (!trustStore.state.isMember(key)) return yield* refuse('evicted');
  return record;
}

function needsAdmission(
  { state }: TrustStore,
  { key, by }: HandshakeResult,
  hasCredential: boolean,
  root: ClusterRoot | undefined,
): boolean {
  // A dialer with an invitation gets a new admission record even if its public key already belongs to a
  // member. This changes its labels, or reconnects two groups of members that an eviction has separated.
  if (by === 'invitation') return true;
  // The peer relies on the records that have already admitted it.
  if (!hasCredential) return false;
  const isNewcomer = by !== 'record' && !state.isMember(key);
  if (isNewcomer) return true;
  // An admin is admitted again in order to record a new root.
  const isNewRoot = !state.checkpoint && root !== undefined && root.key !== state.root?.key;
  return isNewRoot && state.getRole(key) === 'admin';
}

function toResult(key: string, by: HandshakeResult['by'], theirs: PeerProfile): HandshakeResult {
  const result = { key, by, profile: theirs };
  const isByCredential = by === 'secret' || by === 'config';
  return theirs.temporary && isByCredential ? { ...result, isGuest: true } : result;
}

const listOtherMembers = ({ trustStore }: HandshakeContext, key: string): string[] =>
  [...trustStore.state.members].filter(([memberKey]) => memberKey !== key).map(([, name]) => name);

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
  return new RumeurError(code, `${HANDSHAKE_REFUSAL} ${rejectedBy}: ${message}`, {
    hint,
    details: { refused },
  });
}

/**
 * Creates the error for a joining peer whose clock is too far off. The handshake itself would succeed, but
 * the new member would be unable to write.
 */
function createClockDriftError(leadMs: number): RumeurError {
  const seconds = Math.round(Math.abs(leadMs) / 1000);
  const direction = leadMs > 0 ? 'ahead of' : 'behind';
  const message = `the local clock is ${seconds} s ${direction} the inviting peer's clock`;
  const hint =
    'correct the wrong clock (timedatectl set-ntp true) and join again; the invitation is still valid';
  return new RumeurError('CLOCK_DRIFT', message, { hint });
}
