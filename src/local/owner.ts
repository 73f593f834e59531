/**
 * A copy belongs to one user, whose token alone may sync it. The page can get another user's token at any time,
 * because a login in any tab changes the cookies of all.
 */
import type { Database } from '../client/connect.ts';
import { RumeurError } from '../client/connect-browser.ts';
import { identify } from '../contract/identify.ts';
import { listPending } from './records.ts';
import type { Store } from './store.ts';
import type { LocalOptions } from './types.ts';

type OwnerOptions = Pick<LocalOptions, 'name' | 'prefix' | 'subject'>;

export class Owner {
  readonly #options: OwnerOptions;
  readonly #store: Store;
  /** Whether the page has made all pending writes during its first attempt to connect, so under one login. */
  #isFirstAttempt: boolean;

  /** @param store it must have read the stored data */
  constructor(options: OwnerOptions, store: Store) {
    this.#options = options;
    this.#store = store;
    this.#isFirstAttempt = listPending(store).length === 0;
  }

  noteFailure(): void {
    this.#isFirstAttempt = false;
  }

  /**
   * Checks that the token of a client is the owner's. The first token that passes determines the owner.
   * @throws `FORBIDDEN`; the errors of the client and of the store
   */
  async check(db: Database, signal: AbortSignal): Promise<void> {
    const { name, expiresAt } = (await identify(db, signal)) ?? {};
    const user = name ?? undefined;
    if (!this.#accepts(user, typeof expiresAt === 'number')) {
      const who = user === undefined ? 'a client without a token' : `the token of "${user}"`;
      throw new RumeurError('FORBIDDEN', `${who} may not sync the local copy "${this.#options.name}"`, {
        hint: 'the pending writes wait for the login of their user. If this is that user, pass the subject of the token to openLocal, as the option "subject"',
        details: { reason: 'other-user' },
      });
    }
    if (user === undefined || user === this.#store.meta.user) return;
    await this.#store.commitOrKeep(() => ({ meta: { user } }));
  }

  #accepts(user: string | undefined, doesTokenExpire: boolean): boolean {
    const { name, prefix, subject } = this.#options;
    const owner = this.#store.meta.user;
    // A peer without security has no users.
    if (user === undefined) return owner === undefined;
    if (subject !== undefined) return isSubject(subject, user);
    if (isSubject(name, user)) return true;
    if (owner !== undefined) return user === owner;
    // The token of a login expires. Any other one belongs to the application.
    if (!doesTokenExpire) return true;
    if (this.#isFirstAttempt || listPending(this.#store).length === 0) return true;
    // An earlier user may have made the pending writes, unless they are for the keys of this one.
    return prefix.split(/[/:]/).some((part) => isSubject(part, user));
  }
}

/** An application may know only the escaped subject, which it needs for keys. */
function isSubject(text: string, subject: string): boolean {
  if (text === subject) return true;
  try {
    return decodeURIComponent(text) === subject;
  } catch {
    return false;
  }
}
