/**
 * The proof that a secure peer gives a client before the client sends its token. The client knows one member,
 * the anchor, from its cluster fingerprint. The peer shows a chain of admissions from the anchor to its own
 * key, and signs the TLS channel binding with that key. docs/internals/security.md explains the design.
 */
import * as z from 'zod';
import { findClientPath } from '../model/security/admission-paths.js';
import { computeCheckpointId, toCheckpointHead } from '../model/security/checkpoint.js';
import { computeDigest, computeFingerprint, DIGEST, type Signer } from '../model/security/key-fingerprint.js';
import { failFastList, parseAs } from '../model/security/trust-statement-schemas.js';
import { TrustStore } from '../model/security/trust-store.js';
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

/** An evicted key, and the subjects of its admissions that stay valid. */
export type Eviction = z.output<typeof eviction>;

/** The digest of an eviction starts with this many characters of the evicted key. */
const SUBJECT_PREFIX_LENGTH = 8;

export function getEvictionDigest({ subject, kept }: Eviction): string {
  const hash = computeDigest([subject, ...kept].join());
  return subject.slice(0, SUBJECT_PREFIX_LENGTH) + hash.slice(SUBJECT_PREFIX_LENGTH);
}

export interface VerifiedProof {
  /** The fingerprints and checkpoint ids from the anchor to the server. */
  readonly chain: string[];
  /** The evictions and the cutoff that the server reports. */
  readonly evictions: Eviction[];
  readonly cutoff: number;
}

/**
 * Whether a proof may lack an eviction that the cluster fingerprint lists. A later checkpoint may have dropped
 * it, but the chain then cannot contain the evicted key.
 */
export function mayLackEviction(
  proof: VerifiedProof,
  evictionDigest: string,
  fingerprintCutoff: number,
): boolean {
  if (proof.cutoff <= fingerprintCutoff) return false;
  const prefix = evictionDigest.slice(0, SUBJECT_PREFIX_LENGTH);
  return !proof.chain.some((key) => key.startsWith(prefix));
}

/** The prefix differs from those of records and of the peer handshake, so no signature serves two purposes. */
const buildSignedText = (binding: string): string => `rumeur server\n${binding}`;

/**
 * Returns a cluster fingerprint with the local peer as its anchor. It includes the digest of each known
 * eviction, so that an evicted peer cannot hide its eviction from a client that has this fingerprint. The
 * cutoff of the checkpoint stands for the evictions that were dropped.
 */
export function formatClusterFingerprint({ self, state }: TrustStore): string {
  const evictionDigests = new Set(state.evictions.map(getEvictionDigest));
  const cutoff = state.checkpoint ? [state.cutoff] : [];
  return ['cluster', self, ...cutoff, ...evictionDigests].join('.');
}

/** Returns the local peer's proof as JSON. The chain is empty if the peer does not know the anchor. */
export function buildMembershipProof(trustStore: TrustStore, anchor: string, binding: string): string {
  const { signer, self, state } = trustStore;
  const path = findClientPath(state, anchor, self) ?? [];
  const evictions = state.evictions.map(({ subject, kept }) => ({ subject, kept }));
  for (const { subject, formerlyKept = [] } of state.checkpoint?.statement.keys ?? []) {
    if (state.isEvicted(subject)) evictions.push(...formerlyKept.map((kept) => ({ subject, kept })));
  }
  const checkpoints = path.flatMap(({ checkpoint }) => checkpoint ?? []).map(toCheckpointHead);
  return JSON.stringify({
    key: signer.publicKey,
    signature: signer.sign(buildSignedText(binding)),
    path: path.map(({ json }) => json),
    evictions,
    ...(checkpoints.length > 0 && { checkpoints }),
    cutoff: state.checkpoint?.statement.cutoff,
  } satisfies z.output<typeof membershipProof>);
}

/**
 * Verifies the signatures of a proof. The caller must then check the chain with `isChainEvicted`.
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
