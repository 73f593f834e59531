// The Socket.IO side: messages, presence, and sockets that end with their session.
/** @import { Request } from 'express' */
/** @import { Peer } from 'rumeur' */
/** @import { Server, Socket } from 'socket.io' */
import { createId, MESSAGES, readPage, storeMessage } from './messages.mjs';

/** RumeurStore keeps one key with this prefix for each valid session. */
const SESSIONS = 'session:active:';

/** @param {Server} io @param {Peer} db */
export function serveSockets(io, db) {
  const online = new Map();

  // Unlike a broadcast, a feed also brings the messages that this process has missed while it was cut off.
  async function followMessages() {
    for await (const change of db.changes({ prefix: MESSAGES })) {
      if (!change.upToDate && !change.deleted) io.local.to('chat').emit('message', change.value);
    }
  }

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

    // If this process crashes, its ephemeral keys disappear without any cleanup.
    const key = `online/${db.name}/${socket.id}`;
    socket.on('disconnect', () => db.delete(key).catch(console.error));
    socket.join('chat');
    await db.set(key, { user, server: db.name }, { ephemeral: true });
  }

  /** @param {Socket} socket */
  function serve(socket) {
    const { user = '' } = /** @type {Request} */ (socket.request).session;
    const fail = (/** @type {unknown} */ error) => {
      console.error(error);
      socket.conn.close(); // The browser reconnects, and repeats its request.
    };
    const admitted = admit(socket).catch(fail);

    /** A request can arrive before the socket is admitted. @param {string} event @param {(request: any) => unknown} handle */
    const answer = (event, handle) =>
      socket.on(event, async (request, reply) => {
        try {
          await admitted;
          if (socket.rooms.has('chat')) reply(await handle(request));
        } catch (error) {
          fail(error);
        }
      });

    answer('history', (before) => readPage(db, before));
    answer('message', async ({ nonce, text }) => {
      if (typeof nonce !== 'string' || typeof text !== 'string' || !text.trim()) return;
      const content = { nonce: nonce.slice(0, 100), text: text.slice(0, 500) };
      await storeMessage(db, { ...content, id: createId(), user, server: db.name });
    });
    // The adapter sends a broadcast to the sockets of all processes.
    socket.on('typing', () => socket.rooms.has('chat') && socket.to('chat').emit('typing', user));
  }

  // If a feed fails, the unhandled rejection ends the process, which is safer than missing a logout.
  followMessages();
  followPresence();
  followLogouts();
  io.on('connection', serve);
}
