/**
 * The proof that a secure peer gives a client before the client sends its token. The client knows one member,
 * the anchor, from its cluster fingerprint. The peer shows a chain of admissions from the anchor to its own
 * key, and signs the TLS channel binding with that key. docs/internals/security.md explains the design.
 */
import * as z from 'zod';
import { findClientPath, getClientCutoff } from '../model/security/admission-paths.js';
import { computeCheckpointId, isNewerCheckpoint, toCheckpointHead } from '../model/security/checkpoint.js';
import { computeFingerprint, DIGEST, type Signer } from '../model/security/key-fingerprint.js';
import type { TrustState } from '../model/security/trust-state.js';
import { failFastList, parseAs, type StatementOf } from '../model/security/trust-statement-schemas.js';
import { TrustStore } from '../model/security/trust-store.js';
import { type Eviction, formatEvictionPin, isPinOfKey, resolveEvictionPin } from './eviction-pin.js';
import { MAX_KEY_TEXT_LENGTH } from './limits.js';

const digest = z.string().regex(DIGEST);
const eviction = z.object({ subject: digest, kept: failFastList(digest) });
const membershipProof = z.object({
  key: z.string().max(MAX_KEY_TEXT_LENGTH),
  signature: z.string().max(MAX_KEY_TEXT_LENGTH),
  path: failFastList(z.string()),
  evictions: failFastList(eviction),
  /** The checkpoints that the presence records in `path` name. */
  checkpoints: failFastList(
    z.object({ cutoff: z.int(), admins: failFastList(digest), rest: digest }),
  ).optional(),
  /** The cutoff of the peer's checkpoint. */
  cutoff: z.int().optional(),
});

export interface VerifiedProof {
  /** The fingerprints and checkpoint ids from the anchor to the server. */
  readonly chain: string[];
  /** The evictions and the cutoff that the server reports. */
  readonly evictions: Eviction[];
  readonly cutoff: number;
}

/**
 * Whether a proof passes the evictions that the client knows, and those that its cluster fingerprint lists.
 * @param byDigest the evictions of this proof and of earlier ones
 */
export function passesEvictions(
  { chain, cutoff }: VerifiedProof,
  byDigest: ReadonlyMap<string, Eviction>,
  fingerprint: { readonly pins: readonly string[]; readonly cutoff: number },
): boolean {
  if (isChainEvicted(chain, [...byDigest.values()])) return false;
  return fingerprint.pins.every((pin) => {
    const pinned = resolveEvictionPin(pin, byDigest);
    if (pinned) return !isChainEvicted(chain, [pinned]);
    // Only a later checkpoint can have dropped the eviction, and the chain then cannot contain the evicted key.
    if (cutoff <= fingerprint.cutoff) return false;
    return !chain.some((key) => isPinOfKey(pin, key));
  });
}

/** The prefix differs from those of records and of the peer handshake, so no signature serves two purposes. */
const buildSignedText = (binding: string): string => `rumeur server\n${binding}`;

/**
 * Returns a cluster fingerprint with the local peer as its anchor. It includes a pin of each known
 * eviction, so that an evicted peer cannot hide its eviction from a client that has this fingerprint. The
 * cutoff of the checkpoint stands for the evictions that were dropped.
 */
export function formatClusterFingerprint({ self, state }: TrustStore): string {
  const pins = state.evictions.map((signed) =>
    formatEvictionPin(signed, new Set(state.listKnownKept(signed))),
  );
  const cutoff = state.checkpoint ? [state.cutoff] : [];
  return ['cluster', self, ...cutoff, ...new Set(pins)].join('.');
}

/** Returns the local peer's proof as JSON. The chain is empty if the peer does not know the anchor. */
export function buildMembershipProof(trustStore: TrustStore, anchor: string, binding: string): string {
  const { signer, self, state } = trustStore;
  const path = findClientPath(state, anchor, self) ?? [];
  const checkpoints = path.flatMap(({ checkpoint }) => checkpoint ?? []).map(toCheckpointHead);
  return JSON.stringify({
    key: signer.publicKey,
    signature: signer.sign(buildSignedText(binding)),
    path: path.map(({ json }) => json),
    evictions: listProofEvictions(state, anchor),
    ...(checkpoints.length > 0 && { checkpoints }),
    cutoff: state.checkpoint?.statement.cutoff,
  } satisfies z.output<typeof membershipProof>);
}

function listProofEvictions(state: TrustState, anchor: string): Eviction[] {
  const isAnchorBehind = getClientCutoff(state, anchor) < state.cutoff;
  const evictions = isAnchorBehind ? listEvictionsOfForgottenKeys(state) : [];
  const forgotten = new Set(evictions.map(({ subject }) => subject));
  for (const signed of state.evictions) {
    const { subject, kept } = signed;
    // The ban of such a key would void the old admissions that its eviction keeps.
    if (forgotten.has(subject)) continue;
    evictions.push({ subject, kept });
    // A client with an older fingerprint has no pin that masks the unknown keys.
    const known = listUsableKept(state, signed);
    if (known.length < kept.length) evictions.push({ subject, kept: known });
  }
  // The fingerprint lists the bans of the anchor's checkpoint, which this peer may not have adopted yet.
  const ofAnchor = state.getRole(anchor) === 'admin' ? state.findCheckpointOf(anchor) : undefined;
  if (ofAnchor && isNewerCheckpoint(ofAnchor, state.checkpoint?.statement)) {
    for (const { key } of ofAnchor.banned) evictions.push({ subject: key, kept: [] });
  }
  return evictions;
}

function listEvictionsOfForgottenKeys(state: TrustState): Eviction[] {
  const keys = new Set(state.all('evict').map(({ statement }) => statement.subject));
  const records = [...keys].flatMap((key) => state.listForgottenEvictions(key));
  return records.map(({ statement: { subject, kept } }) => ({ subject, kept }));
}

/** Lists the known items of `kept`, and the forgotten keys that a chain of old admissions may pass through. */
function listUsableKept(state: TrustState, signed: StatementOf<'evict'>): string[] {
  const usable = new Set(state.listKnownKept(signed));
  for (const { statement } of state.listOldAdmissionsBy(signed.subject)) usable.add(statement.subject);
  return signed.kept.filter((key) => usable.has(key));
}

/**
 * Verifies the signatures of a proof. The caller must then check it with `passesEvictions`.
 * @param verifier used only to verify signatures
 * @param cutoff from the cluster fingerprint. Older records may lead to keys whose evictions were dropped.
 * @returns `undefined` if the proof is invalid
 */
export function verifyMembershipProof(
  json: string,
  {
    anchor,
    binding,
    verifier,
    cutoff = -1,
  }: { anchor: string; binding: string; verifier: Signer; cutoff?: number },
): VerifiedProof | undefined {
  const proof = parseAs(membershipProof, json);
  if (!proof || !verifier.verify(proof.key, buildSignedText(binding), proof.signature)) return undefined;
  const heads = proof.checkpoints?.filter((head) => head.cutoff >= cutoff) ?? [];
  const adminsByCheckpoint = new Map(heads.map((head) => [computeCheckpointId(head), head.admins]));
  const chain: string[] = [];
  /** The keys with which the chain may continue. */
  let next = [anchor];
  for (const text of proof.path) {
    const store = new TrustStore(verifier);
    store.add(text, (by) => next.includes(by) && !chain.includes(by));
    const [record] = store.records;
    if (!record) return undefined;
    const { by, statement } = record;
    chain.push(by);
    if (statement.kind === 'presence' && statement.checkpoint !== undefined) {
      chain.push(statement.checkpoint);
      next = adminsByCheckpoint.get(statement.checkpoint) ?? [];
      continue;
    }
    // A peer with the role `member` must not receive tokens, because it could use them at an admin.
    if (statement.kind !== 'admit' || statement.role) return undefined;
    if ((statement.at ?? 0) <= cutoff) return undefined;
    next = [statement.subject];
  }
  // The chain must end at the key that has signed the channel binding.
  const server = computeFingerprint(proof.key);
  if (!next.includes(server)) return undefined;
  return { chain: [...chain, server], evictions: proof.evictions, cutoff: proof.cutoff ?? -1 };
}

/**
 * Whether the last key of a chain is evicted, or the chain depends on an admission that an eviction has
 * invalidated. Peers apply the same rule in `TrustState`.
 */
export const isChainEvicted = (chain: readonly string[], evictions: readonly Eviction[]): boolean =>
  chain.some((key, at) => {
    // The last key has no successor that an eviction could keep, so any eviction of it matches.
    const admitted = chain[at + 1] ?? '';
    return evictions.some(({ subject, kept }) => subject === key && !kept.includes(admitted));
  });
