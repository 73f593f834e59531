// The text that no process has stored yet. It is in cookies, which all ports of a host share, so it follows the
// user to another process. Behind one address, localStorage does the same.

const PREFIX = 'rumeur-chat-';
const DAY_SECONDS = 86_400;
/** A server refuses a request with too many cookies. */
const MAX_LENGTH = 6000;

const readCookies = () => document.cookie.split('; ').filter((cookie) => cookie.startsWith(PREFIX));

export const isFull = () => readCookies().join().length > MAX_LENGTH;

/** @param {string} name @param {{ user: string, text: string }} value */
export function keep(name, value) {
  const encoded = new TextEncoder().encode(JSON.stringify(value)).toBase64({ omitPadding: true });
  document.cookie = `${PREFIX}${name}=${encoded}; max-age=${DAY_SECONDS}; samesite=strict`;
}

/** @param {string} name */
export function forget(name) {
  document.cookie = `${PREFIX}${name}=; max-age=0`;
}

/** Returns the texts of one user by name, oldest first. @param {string} user @returns {Map<string, string>} */
export function list(user) {
  const texts = new Map();
  for (const cookie of readCookies().sort()) {
    const [name, encoded] = cookie.slice(PREFIX.length).split('=');
    const value = JSON.parse(new TextDecoder().decode(Uint8Array.fromBase64(encoded)));
    if (value.user === user) texts.set(name, value.text);
  }
  return texts;
}
