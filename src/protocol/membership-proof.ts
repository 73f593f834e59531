/**
 * The proof that a secure peer gives a client before the client sends its token. The client knows one member,
 * the anchor, from its cluster fingerprint. The peer shows a chain of admissions from the anchor to its own
 * key, and signs the TLS channel binding with that key. docs/internals/security.md explains the design.
 */
import * as z from 'zod';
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
  evictions: z.custom<Eviction[]>(
    (list) => Array.isArray(list) && list.every((item) => eviction.safeParse(item).success),
  ),
});

/** An evicted key, and the subjects of its admissions that stay valid. */
export type Eviction = z.output<typeof eviction>;

export const getEvictionDigest = ({ subject, kept }: Eviction): string =>
  computeDigest([subject, ...kept].join());

/** The prefix differs from those of records and of the peer handshake, so no signature serves two purposes. */
const buildSignedText = (binding: string): string => `rumeur server\n${binding}`;

/**
 * Returns a cluster fingerprint with the local peer as its anchor. It includes the digest of each known
 * eviction, so that an evicted peer cannot hide its eviction from a client that has this fingerprint.
 */
export function formatClusterFingerprint({ self, state }: TrustStore): string {
  const evictionDigests = new Set(state.evictions.map(getEvictionDigest));
  return ['cluster', self, ...evictionDigests].join('.');
}

/** Returns the local peer's proof as JSON. The chain is empty if the peer does not know the anchor. */
export function buildMembershipProof(trustStore: TrustStore, anchor: string, binding: string): string {
  const { signer, self, state } = trustStore;
  return JSON.stringify({
    key: signer.publicKey,
    signature: signer.sign(buildSignedText(binding)),
    path: state.path(anchor, self).map(({ json }) => json),
    evictions: state.evictions.map(({ subject, kept }) => ({ subject, kept })),
  } satisfies z.output<typeof membershipProof>);
}

/**
 * Verifies the signatures of a proof. The caller must then check the chain with `isChainEvicted`.
 * @param verifier used only to verify signatures
 * @returns the fingerprints from the anchor to the server, and the evictions that the server reports; or
 *   `undefined` if the proof is invalid
 */
export function verifyMembershipProof(
  json: string,
  { anchor, binding, verifier }: { anchor: string; binding: string; verifier: Signer },
): { chain: string[]; evictions: Eviction[] } | undefined {
  const proof = parseAs(membershipProof, json);
  if (!proof || !verifier.verify(proof.key, buildSignedText(binding), proof.signature)) return undefined;
  const admissions = new TrustStore(verifier);
  const chain = [anchor];
  for (const record of proof.path) {
    const admitted = addAdminAdmission(admissions, record, chain.at(-1));
    if (admitted === undefined) return undefined;
    chain.push(admitted);
  }
  // The chain must end at the key that has signed the channel binding.
  if (chain.at(-1) !== computeFingerprint(proof.key)) return undefined;
  return { chain, evictions: proof.evictions };
}

/** Stores a new record in which `inviter` admits an admin, and returns that admin. Ignores any other record. */
function addAdminAdmission(
  store: TrustStore,
  record: string,
  inviter: string | undefined,
): string | undefined {
  const countBefore = store.records.length;
  store.add(record, (by, statement) => {
    // A peer with the role `member` must not receive tokens, because it could use them at an admin.
    const admitsAdmin = statement.kind === 'admit' && !statement.role;
    return admitsAdmin && by === inviter;
  });
  if (store.records.length === countBefore) return undefined;
  const subject = store.records.at(-1)?.statement.subject;
  return typeof subject === 'string' ? subject : undefined;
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
