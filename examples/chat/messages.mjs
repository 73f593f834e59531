// The stored messages. An id starts with the time, so the order of the keys is the order of the chat.
/** @import { Peer } from 'rumeur' */
import { randomUUID } from 'node:crypto';

/**
 * A browser that repeats a message repeats its `nonce`.
 * @typedef {{ id: string, nonce?: string, user: string, server: string, text: string }} Message
 */

export const DAY_MS = 86_400_000;
export const MESSAGES = 'messages/';
const PAGE_SIZE = 50;

let lastTime = 0;

/** Each id has a later time than the last, also within one millisecond. */
export function createId() {
  lastTime = Math.max(Date.now(), lastTime + 1);
  return `${lastTime}-${randomUUID()}`;
}

/** @param {Peer} db @param {Message} message */
export async function storeMessage(db, message) {
  await db.set(MESSAGES + message.id, message, { ttlMs: 2 * DAY_MS });
}

/** Returns the newest messages first. @param {Peer} db @param {unknown} before an id, or `null` for the end */
export async function readPage(db, before) {
  const range = { prefix: MESSAGES, to: typeof before === 'string' ? MESSAGES + before : undefined };
  const entries = await db.entries({ ...range, reverse: true, limit: PAGE_SIZE + 1 }).toArray();
  return {
    messages: entries.slice(0, PAGE_SIZE).map(({ value }) => value),
    hasMore: entries.length > PAGE_SIZE,
  };
}

/** Counts the messages of users between two times. @param {Peer} db @param {number} from @param {number} to */
export async function countMessages(db, from, to) {
  const nonces = new Set();
  for await (const { value } of db.entries({ from: MESSAGES + from, to: MESSAGES + to })) {
    const { nonce } = /** @type {Message} */ (value);
    if (nonce) nonces.add(nonce);
  }
  return nonces.size;
}
