/**
 * Lets a peer recognise that it has not yet received a login of `@fastify/session`.
 *
 * The plugin keeps the id of a session at login, and passes a store nothing else from the cookie. So each save
 * of a login increments the *revision* of the session, and the *store id* in the cookie includes that revision.
 * The plugin has no hook that changes a store id. Only this module uses its private fields.
 */
import { RumeurError } from '../../model/base/errors.js';

const REVISED_ID = /^rumeur\.(?<revision>\d+)\.(?<id>.*)$/s;
const COOKIE_FORMAT = '@fastify/session:v1.';

/** An instance of the plugin's class `Session`. */
interface PluginSession {
  readonly sessionId: string;
  isModified(): boolean;
}

const isPluginSession = (session: object): session is PluginSession =>
  'encryptedSessionId' in session && 'isModified' in session;

export function parseStoreId(storeId: string): { id: string; revision: number } {
  const { id = storeId, revision = 0 } = REVISED_ID.exec(storeId)?.groups ?? {};
  return { id, revision: Number(revision) };
}

const formatStoreId = (id: string, revision: number): string =>
  revision === 0 ? id : `rumeur.${revision}.${id}`;

/** Returns the revision that a login has after its next save. */
export const getNextRevision = (session: object, revision: number): number =>
  isPluginSession(session) && session.isModified() ? revision + 1 : revision;

/**
 * Before version 11.2, `regenerate` starts an unrelated session, which a concurrent logout cannot end.
 * @throws `ARGUMENT_INVALID`
 */
export function checkPluginVersion(session: object): void {
  if (isPluginSession(session)) findPrivateKeys(session);
}

/** Adds the revision that a login has just saved to its store id and its cookie. */
export function setCookieRevision(session: object, id: string, revision: number): void {
  if (!isPluginSession(session)) return;
  const keys = findPrivateKeys(session);
  const signer = Reflect.get(session, keys.signer) as { sign(value: string): string };
  Reflect.set(session, keys.storeId, formatStoreId(id, revision));
  Object.defineProperty(session, 'encryptedSessionId', {
    configurable: true,
    get() {
      // The plugin reads the cookie just before the last save of a request.
      const storeId = formatStoreId(id, getNextRevision(session, revision));
      const ids = JSON.stringify([storeId, session.sessionId]);
      return signer.sign(COOKIE_FORMAT + Buffer.from(ids).toString('base64url'));
    },
  });
}

function findPrivateKeys(session: PluginSession): { storeId: symbol; signer: symbol } {
  const symbols = Object.getOwnPropertySymbols(session);
  const storeId = symbols.find(({ description }) => description === 'sessionStoreId');
  const signer = symbols.find(({ description }) => description === 'cookieSignerKey');
  if (storeId && signer) return { storeId, signer };
  throw new RumeurError('ARGUMENT_INVALID', 'rumeur/fastify-session needs @fastify/session 11.2', {
    hint: 'run `npm install @fastify/session@11.2`; in earlier versions, a concurrent request can undo a logout',
  });
}
