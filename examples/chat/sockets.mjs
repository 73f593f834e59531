// The Socket.IO side: messages, presence, and sockets that end with their session.
/** @import { Request } from 'express' */
/** @import { Peer } from 'rumeur' */
/** @import { Server, Socket } from 'socket.io' */
import { randomUUID } from 'node:crypto';

export const DAY_MS = 86_400_000;
/** RumeurStore keeps one key with this prefix for each valid session. */
const SESSIONS = 'session:active:';

/** @param {Server} io @param {Peer} db */
export function serveSockets(io, db) {
  const online = new Map();

  // Each process follows the presence keys, and sends the list to its own sockets.
  async function followPresence() {
    for await (const change of db.changes({ prefix: 'online/', since: 'start' })) {
      if (change.upToDate) continue;
      if (change.deleted) online.delete(change.key);
      else online.set(change.key, change.value);
      io.local.to('chat').emit('online', [...online.values()]);
    }
  }

  // A logout at any process deletes the session's key. So does its expiry.
  async function followLogouts() {
    for await (const change of db.changes({ prefix: SESSIONS })) {
      if (!change.upToDate && change.deleted) io.local.in(change.key).disconnectSockets(true);
    }
  }

  /** @param {Socket} socket */
  async function admit(socket) {
    const { id, user } = /** @type {Request} */ (socket.request).session;
    // Join before the check, so that a concurrent logout either fails the check or finds the socket.
    const sessionKey = `${SESSIONS}{${id}}`;
    socket.join(sessionKey);
    if (!user || !(await db.get(sessionKey))) return socket.disconnect(true);
    if (socket.disconnected) return;

    const sender = { user, server: db.name };
    socket.on('message', (text) => {
      if (typeof text !== 'string' || !text.trim()) return;
      const message = { ...sender, id: `${Date.now()}-${randomUUID()}`, text: text.slice(0, 500) };
      postMessage(io, db, message).catch(console.error);
    });

    // If this process crashes, its ephemeral keys disappear without any cleanup.
    const key = `online/${db.name}/${socket.id}`;
    socket.on('disconnect', () => db.delete(key).catch(console.error));
    socket.join('chat');
    await db.set(key, sender, { ephemeral: true });

    const history = await db.entries({ prefix: 'messages/', reverse: true, limit: 50 }).toArray();
    for (const { value } of history.reverse()) socket.emit('message', value);
  }

  // If a feed fails, the unhandled rejection ends the process, which is safer than missing a logout.
  followPresence();
  followLogouts();
  io.on('connection', (socket) =>
    admit(socket).catch((error) => {
      console.error(error);
      socket.conn.close(); // The browser reconnects.
    }),
  );
}

/**
 * Stores a message for two days, and sends it to the users of all processes. Its id starts with its time.
 * @param {Server} io @param {Peer} db
 * @param {{ id: string, user: string, server: string, text: string }} message
 */
export async function postMessage(io, db, message) {
  await db.set(`messages/${message.id}`, message, { ttlMs: 2 * DAY_MS });
  io.to('chat').emit('message', message);
}
