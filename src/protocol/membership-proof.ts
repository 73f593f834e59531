/**
 * The proof that a secure peer gives a client before the client sends its token. The client knows one member,
 * the anchor, from its cluster fingerprint. The peer shows a chain of admissions from the anchor to its own
 * key, and signs the TLS channel binding with that key. docs/internals/security.md explains the design.
 */
import * as z from 'zod';
import { findAdmissionPath } from '../model/security/admission-paths.ts';
import { computeDigest, computeFingerprint, DIGEST, type Signer } from '../model/security/key-fingerprint.ts';
import type { TrustState } from '../model/security/trust-state.ts';
import { failFastList, parseAs } from '../model/security/trust-statement-schemas.ts';
import { TrustStore } from '../model/security/trust-store.ts';
import { MAX_KEY_TEXT_LENGTH } from './limits.ts';

const digest = z.string().regex(DIGEST);
const eviction = z.object({ subject: digest, kept: failFastList(digest) });
/** An evicted key, and the subjects of its admissions that stay valid. */
export type Eviction = z.output<typeof eviction>;

const membershipProof = z.object({
  key: z.string().max(MAX_KEY_TEXT_LENGTH),
  signature: z.string().max(MAX_KEY_TEXT_LENGTH),
  path: failFastList(z.string()),
  evictions: failFastList(eviction),
});

interface VerifiedProof {
  /** The fingerprints from the anchor to the server. */
  readonly chain: string[];
  /** The evictions that the server reports. */
  readonly evictions: Eviction[];
}

/** The prefix differs from those of records and of the peer handshake, so no signature serves two purposes. */
const buildSignedText = (binding: string): string => `rumeur server\n${binding}`;

/** Returns the digest that identifies an eviction in a cluster fingerprint. */
export const getEvictionPin = ({ subject, kept }: Eviction): string =>
  computeDigest([subject, ...kept].join());

const listEvictions = ({ evictionRecords }: TrustState): Eviction[] =>
  evictionRecords.map(({ statement: { subject, kept } }) => ({ subject, kept }));

/**
 * Returns a cluster fingerprint with the local peer as its anchor. It includes a pin of each known
 * eviction, so that an evicted peer cannot hide its eviction from a client that has this fingerprint.
 */
export function formatClusterFingerprint({ self, state }: TrustStore): string {
  const pins = new Set(listEvictions(state).map(getEvictionPin));
  return ['cluster', self, ...pins].join('.');
}

/** Returns the local peer's proof as JSON. The chain is empty if the peer does not know the anchor. */
export function buildMembershipProof(trustStore: TrustStore, anchor: string, binding: string): string {
  const { signer, self, state } = trustStore;
  return JSON.stringify({
    key: signer.publicKey,
    signature: signer.sign(buildSignedText(binding)),
    path: findAdmissionPath(state, [anchor], self) ?? [],
    evictions: listEvictions(state),
  } satisfies z.output<typeof membershipProof>);
}

/**
 * Verifies the signatures of a proof. The caller must then check the chain with `passesEvictions`.
 * @param verifier used only to verify signatures
 * @returns `undefined` if the proof is invalid
 */
export function verifyMembershipProof(
  json: string,
  { anchor, binding, verifier }: { anchor: string; binding: string; verifier: Signer },
): VerifiedProof | undefined {
  const proof = parseAs(membershipProof, json);
  if (!proof || !verifier.verify(proof.key, buildSignedText(binding), proof.signature)) return undefined;
  const chain = new Set([anchor]);
  let last = anchor;
  for (const text of proof.path) {
    const admitted = findAdmittedKey(text, last, verifier);
    // With a cycle, a stranger could repeat genuine admissions to keep the client busy.
    if (admitted === undefined || chain.has(admitted)) return undefined;
    chain.add(admitted);
    last = admitted;
  }
  // The chain must end at the key that has signed the channel binding.
  if (last !== computeFingerprint(proof.key)) return undefined;
  return { chain: [...chain], evictions: proof.evictions };
}

/** Returns the subject of a record, if it is an admission with a valid signature of the key `signer`. */
function findAdmittedKey(json: string, signer: string, verifier: Signer): string | undefined {
  const store = new TrustStore(verifier);
  store.add(json, (by) => by === signer);
  const statement = store.records[0]?.statement;
  return statement?.kind === 'admit' ? statement.subject : undefined;
}

/**
 * Whether the client knows each eviction that its cluster fingerprint lists, and no known eviction breaks the chain.
 * @param byPin the evictions of this proof and of earlier ones
 */
export function passesEvictions(
  chain: readonly string[],
  byPin: ReadonlyMap<string, Eviction>,
  pins: readonly string[],
): boolean {
  const hidesEviction = pins.some((pin) => !byPin.has(pin));
  return !hidesEviction && !isChainEvicted(chain, byPin.values());
}

/**
 * Whether the last key of a chain is evicted, or the chain depends on an admission that an eviction has
 * voided. Peers apply the same rule in `TrustState`.
 */
export function isChainEvicted(chain: readonly string[], evictions: Iterable<Eviction>): boolean {
  const keptLists = new Map<string, string[][]>();
  for (const { subject, kept } of evictions) keptLists.getOrInsertComputed(subject, () => []).push(kept);
  return chain.some((key, at) => {
    // The last key has no successor that an eviction could keep, so any eviction of it matches.
    const admitted = chain[at + 1] ?? '';
    return keptLists.get(key)?.some((kept) => !kept.includes(admitted));
  });
}
