/** Converts the ids, lifetimes and callbacks of other libraries to what a database accepts. */
import { createHash } from 'node:crypto';
import { MAX_TTL_MS } from '../../contract/limits.ts';

/** A callback in the style of Node.js. */
export type StoreCallback<T = unknown> = (error: Error | null, result?: T) => void;

/** The range from the space to `~` is printable ASCII. */
const SHORT_ASCII = /^[ -~]{1,128}$/;
/** `#` marks a hashed id, and braces enclose a hash tag. */
const RESERVED_CHARACTER = /[#{}]/;

/**
 * Returns the part of a key that represents an id. Clients often choose the id, so no length or content may
 * make a write fail. Ordinary ids, such as IP addresses, stay readable.
 */
export function encodeId(id: string): string {
  const isPlain = SHORT_ASCII.test(id) && !RESERVED_CHARACTER.test(id);
  return isPlain ? id : hashId(id);
}

export function hashId(id: string): string {
  // Unlike UTF-8, UTF-16 keeps unpaired surrogates distinct.
  return `#${createHash('sha256').update(id, 'utf16le').digest('base64url')}`;
}

/** Rounds a lifetime up to whole milliseconds, and limits it to the maximum TTL. */
export const toTtl = (lifetimeMs: number): number => Math.min(Math.ceil(lifetimeMs), MAX_TTL_MS);

/** Like `toTtl`, but 0 means no expiry. A lifetime from an environment variable is a string. */
export function toOptionalTtl(lifetime: number | string | undefined, unitMs = 1): number | undefined {
  if (!lifetime) return undefined;
  const lifetimeMs = Number(lifetime) * unitMs;
  return lifetimeMs === 0 ? undefined : toTtl(lifetimeMs);
}

/** Passes the outcome of `work` to a callback. */
export function settle<T>(work: Promise<T>, callback: StoreCallback<T>): void {
  work.then(
    (result) => callback(null, result),
    (error: unknown) => callback(error as Error),
  );
}
