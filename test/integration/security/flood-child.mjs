// Sends requests to a peer as fast as possible, and ignores rejections. Arguments: the transport and the URL.
// The token is in the TOKEN environment variable.
import { Agent, get } from 'node:http';
import { setTimeout } from 'node:timers';
import { WebSocket } from 'ws';

const [transport, url] = process.argv.slice(2);
const token = process.env.TOKEN || undefined;
const localAddress = '127.0.0.2';
const agent = new Agent({ keepAlive: true, localAddress });
/**
 * The pause before reconnecting. Without it, this process would take so much CPU that it would distort the
 * test's measurements.
 */
const REDIAL_MS = 100;

function overHttp() {
  const headers = token ? { authorization: `Bearer ${token}` } : {};
  const request = get(`${url}/status`, { agent, headers }, (response) =>
    response.resume().on('end', overHttp),
  );
  request.on('error', () => setTimeout(overHttp, REDIAL_MS));
}

// The prefixes of Socket.IO packets on the wire.
const OPEN = '0';
const CONNECT = '40';
const EVENT_WITH_ACK_ID = '421';

function overEvents() {
  const socket = new WebSocket(`${url}/socket.io/?EIO=4&transport=websocket`, { localAddress });
  socket.on('error', () => socket.terminate());
  socket.on('close', () => setTimeout(overEvents, REDIAL_MS));
  socket.on('message', (data) => {
    const text = String(data);
    if (text.startsWith(OPEN)) {
      socket.send(`${CONNECT}${JSON.stringify({ token })}`);
    } else {
      // Send a burst once connected, then one request for each reply.
      const isConnectPacket = text.startsWith(CONNECT);
      const count = isConnectPacket ? 1000 : 1;
      for (let i = 0; i < count; i++) socket.send(`${EVENT_WITH_ACK_ID}["status"]`);
    }
  });
}

const connections = transport === 'http' ? 64 : 8;
const flood = transport === 'http' ? overHttp : overEvents;
for (let i = 0; i < connections; i++) flood();
process.on('disconnect', () => process.exit());
process.send('begun');
