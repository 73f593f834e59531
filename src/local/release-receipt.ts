/** A receipt counts towards its user's keys, so a copy that is erased must not leave one that no device will use. */
import { identify } from '../contract/identify.ts';
import { getReceiptKey } from './receipt.ts';
import { getRow, type State } from './records.ts';
import { Store } from './store.ts';
import type { LocalOptions } from './types.ts';

/** How long each step may delay a sign-out. */
const MAX_WAIT_MS = 2000;

interface ErasedCopy {
  /** The name of its database, which is deleted. */
  readonly name: string;
  readonly state: State;
  readonly wasLive: boolean;
}

/**
 * Deletes the receipt at the peers, or else stores its name for the next copy of this profile. It never rejects.
 * @returns whether no receipt remains
 */
export async function releaseReceipt(
  options: LocalOptions,
  { name, state, wasLive }: ErasedCopy,
): Promise<boolean> {
  const { device } = state.meta;
  if (device === undefined) return true;
  const isDeleted = wasLive && (await attempt((signal) => deleteReceipt(options, state, signal)));
  if (!isDeleted) await attempt(() => storeDevice(name, device));
  return isDeleted;
}

/** Returns false if the step fails or is late. The data is erased by then, so that must not fail the sign-out. */
function attempt(step: (signal: AbortSignal) => Promise<boolean>): Promise<boolean> {
  const signal = AbortSignal.timeout(MAX_WAIT_MS);
  return new Promise((resolve) => {
    signal.addEventListener('abort', () => resolve(false));
    step(signal).then(resolve, () => resolve(false));
  });
}

async function deleteReceipt(options: LocalOptions, state: State, signal: AbortSignal): Promise<boolean> {
  const key = getReceiptKey(options.prefix, state);
  const ifVersion = getRow(state.pages, key)?.version;
  // The first upload may be on its way.
  if (ifVersion === undefined) return false;
  const db = await options.connect();
  try {
    const user = (await identify(db, signal))?.name ?? undefined;
    if (user !== state.meta.user) return false;
    await db.delete(key, { bucket: options.bucket, ifVersion, signal });
    return true;
  } finally {
    await db.close();
  }
}

async function storeDevice(name: string, device: string): Promise<boolean> {
  const store = new Store(name);
  try {
    // A new copy may have written already.
    await store.commit(({ meta }) => (meta.device === undefined ? { meta: { device } } : undefined));
    return true;
  } finally {
    await store.close();
  }
}
