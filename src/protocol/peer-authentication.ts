import * as z from 'zod';
import { type ErrorCode, RumeurError } from '../model/base/errors.ts';
import { DIAL_FAILURES, type DialCode } from '../model/links/dial-failures.ts';
import { findFreeName } from '../model/security/find-free-name.ts';
import { findPeerPath } from '../model/security/admission-paths.ts';
import type { Labels } from '../model/placement/selectors.ts';
import { computeFingerprint } from '../model/security/key-fingerprint.ts';
import { findOldestRoot } from '../model/security/seniority.ts';
import { MAX_PERMANENT_PEERS, type TrustStore } from '../model/security/trust-store.ts';
import {
  type ClusterRoot,
  clusterRoot,
  label,
  failFastList,
  parseAs,
  type StatementOf,
} from '../model/security/trust-statement-schemas.ts';
import { MAX_KEY_TEXT_LENGTH } from './limits.ts';
import type { ParsedInvitation } from './invitation.ts';
import { OTHER_START_OVER_HINT, START_OVER_HINT } from '../model/base/absent-peer-hints.ts';

/** The maximum number of cluster secrets that a peer has at once. */
export const MAX_SECRETS = 4;
/** The maximum number of bytes that one side may send in a handshake. The names of all members fit. */
export const MAX_HANDSHAKE_BYTES = 2 ** 18;
/** A chain of admissions grows whenever a peer invites its successor, so a claim carries only the end of it. */
const MAX_PATH_ADMISSIONS = 32;
/** Peers whose trust records have different formats refuse each other before either signs an admission. */
const TRUST_FORMAT = 2;
/** For this long after its first admission, a cluster can still adopt an older root. */
const MAX_FORMATION_MS = 600_000;

const proof = z.object({
  format: z.literal(TRUST_FORMAT),
  key: z.string().max(MAX_KEY_TEXT_LENGTH),
  signature: z.string().max(MAX_KEY_TEXT_LENGTH),
  clock: z.int(),
});
const claim = z.object({
  path: failFastList(z.string()).refine(({ length }) => length <= MAX_PATH_ADMISSIONS),
  macs: failFastList(z.string()).refine(({ length }) => length <= MAX_SECRETS),
  invitation: z.string().optional(),
  /** Set by a temporary peer. */
  temporary: z.literal(true).optional(),
});
type Claim = z.output<typeof claim>;
const profile = z.object({
  name: label,
  /** `null` if the peer has no config yet. It then adopts the cluster and the name in the welcome. */
  cluster: label.nullable(),
  /** Set if the peer listens on all interfaces and advertises no address. */
  port: z.int().min(1).max(65_535).optional(),
  /** Absent at a temporary peer that has not joined yet. */
  root: clusterRoot.optional(),
  /** For an invited peer: its name, those of the other members, the buckets in config format, and its admission. */
  welcome: z
    .object({
      name: label.optional(),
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
  evicted: ['PEER_REFUSED', 'the key was permanently evicted', `${START_OVER_HINT}, with a new invitation`],
  full: [
    'LIMIT_REACHED',
    `${DIAL_FAILURES.clusterFull} (${MAX_PERMANENT_PEERS}, including the evicted ones)`,
    'start the new peer as a temporary peer with the cluster secret. To start the count again, rebuild the cluster with new keys: take a backup without --with-keys, and start the peers in empty directories with --restore-from (docs/guides/security.md)',
  ],
  impostor: [
    'PEER_REFUSED',
    'the peer at this address did not issue the invitation',
    'check the host and port in the invitation; its secret was not sent, so it is still valid',
  ],
  uninvited: [
    'PEER_REFUSED',
    'the invitation is unknown: it was revoked, or the inviting peer has restarted',
    'ask for a new invitation',
  ],
  expired: ['PEER_REFUSED', 'the invitation has expired', 'ask for a new invitation'],
  used: [
    'PEER_REFUSED',
    'the invitation has already been used',
    'ask for a new invitation. If an intruder used this one, a member can find it with getPeers and evict it',
  ],
  usedUp: [
    'PEER_REFUSED',
    'the invitation has no uses left',
    'ask for a new invitation. At the inviting peer, getPeers lists the peers that have joined',
  ],
  cluster: ['CLUSTER_MISMATCH', DIAL_FAILURES.otherClusterName, 'set the same cluster name on both peers'],
} as const satisfies Record<string, readonly [ErrorCode, message: string, hint: string]>;

type HandshakeRejection = keyof typeof REJECTIONS;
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
  readonly isTemporary: boolean;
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
  readonly isGuest?: true | undefined;
  /** Whether the peer has shown the secret, or a key or certificate that the config trusts. */
  readonly hasCredential?: boolean;
}

/** The remote peer after its claim was accepted, and before it has sent its profile. */
type Authorization = Omit<HandshakeResult, 'profile'>;

/** The invitation that a dialer presents. */
export interface HeldInvitation extends ParsedInvitation {
  readonly maxClockDriftMs: number;
}

/** Lets a listener accept the peers that it has invited. */
export interface InvitationRedeemer {
  /**
   * Takes a use of an invitation for the peer with this public key, unless that peer already has one. Returns
   * the reason if the invitation is rejected.
   */
  redeem(secret: string, key: string): 'uninvited' | 'expired' | 'used' | 'usedUp' | undefined;
  /** Returns the labels of an invitation that `redeem` has accepted. */
  getLabels(secret: string): Labels;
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
  if (invited && Math.abs(context.clock - clock) > invited.maxClockDriftMs) {
    throw createClockDriftError(context.clock - clock);
  }
  yield JSON.stringify({ ...buildClaim(context, 'dialer', key), invitation: invited?.secret });
  const claimed = yield* receive(claim);
  const authorization: Authorization = invited
    ? { key, by: 'invitation' }
    : yield* authorize(context, 'listener', key, claimed);
  if (!authorization.isGuest) yield* checkCapacity(context, key);
  yield JSON.stringify(buildProfile(context));
  const result = { ...authorization, profile: yield* receive(profile) };
  // The inviter's admission has the labels of this peer.
  const admission = invited && result.profile.welcome?.admission;
  if (admission) trustStore.add(admission, (by, { subject }) => by === key && subject === trustStore.self);
  const invitationFields = invited && { url: invited.url, root: result.profile.root };
  yield* admit(context, result, invitationFields);
  return result;
}

/**
 * Runs the listener's side of the handshake. The listener sends its MACs only after authorizing the dialer.
 * Otherwise an attacker could use the MACs to guess the cluster secret offline.
 */
export function* listen(context: HandshakeContext, redeemer: InvitationRedeemer): HandshakeSteps {
  const { key } = yield* prove(context, 'listener', 'dialer');
  const claimed = yield* receive(claim);
  if (claimed.invitation !== undefined) return yield* welcome(context, key, claimed.invitation, redeemer);
  const authorization = yield* authorize(context, 'dialer', key, claimed);
  if (!authorization.isGuest) yield* checkCapacity(context, key);
  yield JSON.stringify(buildClaim(context, 'listener', key));
  const result = { ...authorization, profile: yield* receive(profile) };
  yield* admit(context, result);
  yield JSON.stringify(buildProfile(context));
  return result;
}

/** Continues `listen` for a dialer that has presented an invitation. */
function* welcome(
  context: HandshakeContext,
  key: string,
  invitation: string,
  redeemer: InvitationRedeemer,
): HandshakeSteps {
  // This check comes first, so that a full cluster does not use up the invitation.
  yield* checkCapacity(context, key);
  const rejection = redeemer.redeem(invitation, key);
  if (rejection) return yield* refuse(rejection);
  const labels = redeemer.getLabels(invitation);
  yield JSON.stringify(buildClaim(context, 'listener', key));
  const theirs = yield* receive(profile);
  // The invitation may have been revoked while the dialer delayed its profile.
  const lateRejection = redeemer.redeem(invitation, key);
  if (lateRejection) return yield* refuse(lateRejection);
  const members = listOtherMembers(context, key);
  const hasConfig = theirs.cluster !== null;
  const name = hasConfig ? theirs.name : findFreeName(theirs.name, [context.profile.name, ...members]);
  const result: HandshakeResult = { key, by: 'invitation', profile: { ...theirs, name } };
  // The new labels must replace the old ones, even if the clock is behind.
  const at = Math.max(context.clock, context.trustStore.state.getInvitationTime(key) + 1);
  const admission = yield* admit(context, result, { labels, at, root: proposeRoot(context) });
  const greeting = { name, members, buckets: redeemer.buckets, admission };
  yield JSON.stringify({ ...buildProfile(context), welcome: greeting } satisfies PeerProfile);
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
    format: TRUST_FORMAT,
    key: signer.publicKey,
    signature: signer.sign(buildSignedText(context, ours)),
    clock: context.clock,
  });
  const received = yield* receive(proof);
  if (!signer.verify(received.key, buildSignedText(context, theirs), received.signature)) {
    return yield* refuse('unproven');
  }
  const key = computeFingerprint(received.key);
  if (context.trustStore.state.isEvicted(key)) return yield* refuse('evicted');
  return { key, clock: received.clock };
}

/**
 * Builds the local peer's proof of membership. The proof includes the end of the chain of admissions that leads
 * from the remote peer to the local peer. The remote peer may have missed those records while it was offline.
 */
function buildClaim(context: HandshakeContext, role: HandshakeRole, to: string): Claim {
  const { state, self } = context.trustStore;
  const path = state.isTrusted(to) ? findPeerPath(state, to, self) : [];
  return {
    path: path.slice(-MAX_PATH_ADMISSIONS),
    macs: [...context.macs(buildSignedText(context, role))],
    temporary: context.isTemporary || undefined,
  };
}

/** Accepts a peer that has no invitation, because it is a member or has a credential. */
function* authorize(
  context: HandshakeContext,
  role: HandshakeRole,
  key: string,
  { path, macs, temporary }: Claim,
): HandshakeSteps<Authorization> {
  const { trustStore } = context;
  if (!trustStore.state.isTrusted(key)) addAdmissionsByMembers(trustStore, path);
  const credential = findCredential(context, role, key, macs);
  const hasCredential = credential !== undefined;
  if (trustStore.state.isTrusted(key)) return { key, by: 'record', hasCredential };
  if (!credential) return yield* refuse('stranger');
  return { key, by: credential, hasCredential, isGuest: temporary };
}

function findCredential(
  context: HandshakeContext,
  role: HandshakeRole,
  key: string,
  macs: readonly string[],
): 'config' | 'secret' | undefined {
  if (context.trusts(key)) return 'config';
  // No constant-time comparison is needed. The MACs differ on every connection, and an attacker gets only one
  // attempt per connection.
  const expectedMacs = context.macs(buildSignedText(context, role));
  return expectedMacs.some((mac) => macs.includes(mac)) ? 'secret' : undefined;
}

/** The sender may be a stranger, so only the signature of a current member lets a record into the store. */
function addAdmissionsByMembers(trustStore: TrustStore, path: readonly string[]): void {
  for (const json of path) {
    trustStore.add(json, (by, { kind }) => kind === 'admit' && trustStore.state.isTrusted(by));
  }
}

function* checkCapacity({ trustStore: { state } }: HandshakeContext, key: string): HandshakeSteps<void> {
  if (state.isTrusted(key)) return;
  if (state.admittedCount >= MAX_PERMANENT_PEERS) yield* refuse('full');
}

const buildProfile = (context: HandshakeContext): PeerProfile => ({
  ...context.profile,
  root: proposeRoot(context),
});

/** Before its first admission, a permanent peer proposes its own key. A temporary peer cannot be the root. */
function proposeRoot({
  trustStore: { state, self },
  clock,
  isTemporary,
}: HandshakeContext): ClusterRoot | undefined {
  if (state.root || isTemporary) return state.root;
  return { key: self, at: clock };
}

/** Peers that start together with a credential agree on the oldest root. An established cluster keeps its root. */
function chooseRoot(
  context: HandshakeContext,
  { hasCredential, profile: theirs }: HandshakeResult,
): ClusterRoot | undefined {
  const own = proposeRoot(context);
  const isForming = !own || context.clock - own.at < MAX_FORMATION_MS;
  return isForming && hasCredential ? findOldestRoot([own, theirs.root]) : own;
}

/**
 * Signs the admission of the remote peer, if it needs one.
 * @param invitationFields the fields that an invitation adds to the admission
 * @returns the new record, if any
 */
function* admit(
  context: HandshakeContext,
  result: HandshakeResult,
  invitationFields: Pick<StatementOf<'admit'>, 'url' | 'labels' | 'at' | 'root'> = {},
): HandshakeSteps<string | undefined> {
  const { trustStore, clock, profile: ours } = context;
  const { key, isGuest, profile: theirs } = result;
  const areBothNamed = ours.cluster !== null && theirs.cluster !== null;
  if (areBothNamed && theirs.cluster !== ours.cluster) return yield* refuse('cluster');
  // An eviction may have arrived during the handshake.
  if (trustStore.state.isEvicted(key)) return yield* refuse('evicted');
  if (isGuest) return undefined;
  const root = chooseRoot(context, result);
  const admission = {
    kind: 'admit',
    subject: key,
    name: theirs.name,
    at: clock,
    root,
    ...invitationFields,
  } as const;
  const record = needsAdmission(trustStore, result, root) ? trustStore.declare(admission) : undefined;
  // An eviction of another key, or of the local key, may have voided the admission.
  if (!trustStore.state.isTrusted(key)) return yield* refuse('evicted');
  return record;
}

function needsAdmission(
  { state }: TrustStore,
  { key, by }: HandshakeResult,
  root: ClusterRoot | undefined,
): boolean {
  // An invitation admits a member again. This changes its labels, or reconnects two groups of members that an
  // eviction has separated.
  if (by === 'invitation') return true;
  if (!state.isTrusted(key)) return by !== 'record';
  // A peer records an older root by admitting a member again.
  return state.root !== undefined && root?.key !== state.root.key;
}

const listOtherMembers = ({ trustStore }: HandshakeContext, key: string): string[] =>
  [...trustStore.state.trustedKeys].filter(([memberKey]) => memberKey !== key).map(([, name]) => name);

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
  const isOtherEvicted = refused === 'evicted' && rejectedBy === 'this peer';
  const dialCode: DialCode = isOtherEvicted ? 'otherKeyEvicted' : 'keyEvicted';
  return new RumeurError(code, `refused by ${rejectedBy}: ${message}`, {
    hint: isOtherEvicted ? OTHER_START_OVER_HINT : hint,
    details: refused === 'evicted' ? { refused, dialCode } : { refused },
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
