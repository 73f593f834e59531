/**
 * How a cluster fingerprint lists an eviction. A pin is the digest of the eviction as it was signed, which is
 * equal at all peers, whatever their checkpoints. A hexadecimal bit mask may follow. It marks the items of `kept`
 * that the anchor did not know, and that the client must therefore ignore.
 */
import { computeDigest } from '../model/security/key-fingerprint.js';

/** An evicted key, and the subjects of its admissions that stay valid. */
export interface Eviction {
  readonly subject: string;
  readonly kept: string[];
}

export const EVICTION_PIN = /^[\w-]{43}[\da-f]*$/;
const DIGEST_LENGTH = 43;
const HEXADECIMAL = 16;
/** The digest of an eviction starts with this many characters of the evicted key. */
const SUBJECT_PREFIX_LENGTH = 8;

export function getEvictionDigest({ subject, kept }: Eviction): string {
  const hash = computeDigest([subject, ...kept].join());
  return subject.slice(0, SUBJECT_PREFIX_LENGTH) + hash.slice(SUBJECT_PREFIX_LENGTH);
}

/** @param known the items of `signed.kept` that the anchor knows */
export function formatEvictionPin(signed: Eviction, known: ReadonlySet<string>): string {
  let mask = 0n;
  for (const [index, key] of signed.kept.entries()) {
    if (!known.has(key)) mask |= 1n << BigInt(index);
  }
  const digest = getEvictionDigest(signed);
  return mask === 0n ? digest : digest + mask.toString(HEXADECIMAL);
}

/** Returns the eviction as the anchor applied it, or `undefined` if `byDigest` lacks it. */
export function resolveEvictionPin(
  pin: string,
  byDigest: ReadonlyMap<string, Eviction>,
): Eviction | undefined {
  const signed = byDigest.get(pin.slice(0, DIGEST_LENGTH));
  if (!signed) return undefined;
  const mask = BigInt(`0x0${pin.slice(DIGEST_LENGTH)}`);
  const isMasked = (index: number): boolean => (mask & (1n << BigInt(index))) !== 0n;
  return { subject: signed.subject, kept: signed.kept.filter((_key, index) => !isMasked(index)) };
}

export const isPinOfKey = (pin: string, key: string): boolean =>
  key.startsWith(pin.slice(0, SUBJECT_PREFIX_LENGTH));
