/** The APIs of browsers that this folder uses. The project compiles without the types of the DOM. */
import { RumeurError } from '../client/connect-browser.ts';

export interface Channel<Message> {
  onmessage: ((event: { readonly data: Message }) => void) | null;
  postMessage(message: Message): void;
  close(): void;
}

type LockOptions = { readonly steal: true } | { readonly signal: AbortSignal };

type Listenable = Pick<EventTarget, 'addEventListener'>;

/** Node.js lacks the optional parts, and runs the unit tests of applications with `fake-indexeddb`. */
interface Browser extends Partial<Listenable> {
  readonly indexedDB?: unknown;
  /** A worker has no document. */
  readonly document?: Listenable & { readonly hidden: boolean };
  readonly navigator: {
    readonly locks: { request(name: string, options: LockOptions, hold: () => unknown): Promise<unknown> };
    readonly storage?: { readonly persist?: () => Promise<boolean> };
  };
  readonly BroadcastChannel: new <Message>(name: string) => Channel<Message>;
  reportError?(error: unknown): void;
}

export const browser = globalThis as unknown as Browser;

/** @throws `INVALID_STATE` */
export function checkBrowser(): void {
  if (!browser.indexedDB) {
    throw new RumeurError('INVALID_STATE', 'rumeur/local needs IndexedDB, which is missing here', {
      hint: 'call openLocal only in a browser. Elsewhere, use a view of rumeur/client, or an embedded peer',
    });
  }
  const { navigator } = browser as { navigator?: { locks?: unknown } };
  if (!navigator?.locks) {
    throw new RumeurError('INVALID_STATE', 'rumeur/local needs Web Locks, which this page lacks', {
      hint: 'serve the page over HTTPS, or from localhost',
    });
  }
}

/** Reports an error as uncaught, without ending the caller. */
export function reportError(error: unknown): void {
  if (browser.reportError) {
    browser.reportError(error);
    return;
  }
  queueMicrotask(() => {
    throw error;
  });
}

/** Asks the browser not to evict the data of this site. Firefox asks the user, so the answer can take any time. */
export async function requestPersistence(): Promise<boolean> {
  const answer = browser.navigator.storage?.persist?.().catch(() => false);
  return (await answer) ?? false;
}
