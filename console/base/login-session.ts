/** A login is a cookie and this proof, which only pages of our own origin can read. The token is kept nowhere. */
const PROOF = 'rumeur-proof';

export function getSessionProof(): string | undefined {
  // A browser that keeps no cookies throws at the mere look at its storage.
  return navigator.cookieEnabled ? (localStorage.getItem(PROOF) ?? undefined) : undefined;
}

export function clearSessionProof(): void {
  if (getSessionProof() !== undefined) localStorage.removeItem(PROOF);
}

async function post(path: string, init: RequestInit): Promise<{ proof: string }> {
  const answer = await fetch(path, { method: 'POST', ...init });
  const body = (await answer.json()) as { proof: string; error: string };
  if (!answer.ok) throw new Error(body.error);
  return body;
}

/** Both begin the page anew: nothing that one token has seen is left for the next. */
export async function logIn(token: string): Promise<void> {
  const { proof } = await post('login', { headers: { authorization: `Bearer ${token}` } });
  localStorage.setItem(PROOF, proof);
  location.reload();
}

export async function logOut(): Promise<void> {
  const body = getSessionProof() ?? '';
  // First: without it the login is over, also where the peer does not answer.
  clearSessionProof();
  await post('logout', { body }).finally(() => location.reload());
}
