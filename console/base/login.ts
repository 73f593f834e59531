import { LOGIN_FRAGMENT } from '../../src/contract/login-fragment.ts';

/**
 * The `localStorage` key of the session proof, a value that the peer issues at login. To count as logged in,
 * the browser needs both a cookie and this proof. Only same-origin pages can read the proof. The access token
 * itself is never stored.
 */
const PROOF = 'rumeur-proof';

export function getLoginProof(): string | undefined {
  // If cookies are disabled, accessing `localStorage` throws.
  if (!navigator.cookieEnabled) return undefined;
  return localStorage.getItem(PROOF) ?? undefined;
}

export function clearLoginProof(): void {
  if (getLoginProof() !== undefined) localStorage.removeItem(PROOF);
}

async function post(path: string, init: RequestInit): Promise<{ proof: string }> {
  const response = await fetch(path, { method: 'POST', ...init });
  const body = (await response.json()) as { proof: string; error: string };
  if (!response.ok) throw new Error(body.error);
  return body;
}

/**
 * Logs in with a token. Both login and logout reload the page, so that data read with one token is never
 * shown to the next user.
 */
export const logIn = (token: string): Promise<void> =>
  beginLogin({ headers: { authorization: `Bearer ${token}` } });

/** Logs in with the secret of a login link. */
export const logInWithLink = (secret: string): Promise<void> => beginLogin({ body: secret });

/** Returns the secret of a login link, and removes it from the address bar and from the tab's history. */
export function takeLinkSecret(): string | undefined {
  const { hash, pathname, search } = location;
  if (!hash.startsWith(LOGIN_FRAGMENT)) return undefined;
  history.replaceState(null, '', pathname + search);
  return hash.slice(LOGIN_FRAGMENT.length);
}

async function beginLogin(credentials: RequestInit): Promise<void> {
  const { proof } = await post('login', credentials);
  localStorage.setItem(PROOF, proof);
  location.reload();
}

export async function logOut(): Promise<void> {
  const body = getLoginProof() ?? '';
  // Clear the session proof first, so that the user is logged out even if the peer does not respond.
  clearLoginProof();
  await post('logout', { body }).finally(() => location.reload());
}
