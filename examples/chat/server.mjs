// One process of the chat. It embeds a Rumeur peer, and needs no other server.
import { once } from 'node:events';
import { createServer } from 'node:http';
import { Peer } from 'rumeur';
import { createAdapter } from 'rumeur/socket.io';
import { Server } from 'socket.io';
import { runNightlyJob } from './nightly.mjs';
import { createApp, createSessions } from './routes.mjs';
import { serveSockets } from './sockets.mjs';

const [name, port, peerPort] = process.argv.slice(2);
const { CHAT_PEERS, CHAT_PASSWORD, CHAT_SECRET } = process.env;
if (!CHAT_PEERS || !CHAT_PASSWORD || !CHAT_SECRET) throw new Error('run start.mjs to start the chat');

const db = await Peer.open({
  name,
  port: Number(peerPort),
  peers: CHAT_PEERS.split(',').map(Number),
  cluster: 'chat',
  // Most data is in the bucket `default`. The rate limit and the job need the single order of a leader.
  buckets: { exact: { policy: 'leader' } },
  log: { level: 'error' },
});
await db.whenReady();

const sessions = createSessions(db, CHAT_SECRET);
const server = createServer(createApp(db, sessions, CHAT_PASSWORD));
const io = new Server(server, {
  adapter: createAdapter(db),
  // Without long polling, a load balancer needs no sticky sessions.
  transports: ['websocket'],
  // Other websites must not open a socket with the user's cookie.
  allowRequest: ({ headers: { origin, host } }, done) =>
    done(null, origin === `http://${host}` || origin === `https://${host}`),
});
io.engine.use(sessions);
serveSockets(io, db);

await once(server.listen(Number(port), '127.0.0.1'), 'listening');
await db.set(`online/${name}`, { server: name, url: `http://localhost:${port}` }, { ephemeral: true });

const tick = () =>
  runNightlyJob(db).catch((error) => console.error(`The nightly job failed: ${error}.`, error.hint ?? ''));
setInterval(tick, 10_000);
await tick();

process.send?.('ready');
// Node.js emits `disconnect` if start.mjs dies.
await new Promise((stop) => process.on('SIGINT', stop).on('SIGTERM', stop).on('disconnect', stop));
server.close().closeAllConnections();
await io.close();
await db.close();
process.exit(0);
