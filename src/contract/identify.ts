/**
 * Lets a local copy ask whose token its client has. The hook is not part of the public `Database`. Its symbol is
 * global, because the copy and the client may come from different bundles.
 */
import type { Identity } from './schemas/lock-and-admin-replies.ts';
import type { AbortOption } from './types/options.ts';

export const IDENTIFY = Symbol.for('rumeur.identify');

type Identify = (options: AbortOption) => Promise<Identity>;

/** Calls `whoami`. A wrapper without the hook has no identity. */
export async function identify(db: object, signal: AbortSignal): Promise<Identity | undefined> {
  return (db as { [IDENTIFY]?: Identify })[IDENTIFY]?.({ signal });
}
