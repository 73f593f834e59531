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
  get(`${url}/status`, { agent, headers }, (response) => response.resume().on('end', overHttp)).on(
    'error',
    () => setTimeout(overHttp, REDIAL_MS),
  );
}

function overEvents() {
  const socket = new WebSocket(`${url}/socket.io/?EIO=4&transport=websocket`, { localAddress });
  socket.on('error', () => socket.terminate()).on('close', () => setTimeout(overEvents, REDIAL_MS));
  socket.on('message', (data) => {
    const text = String(data);
    if (text.startsWith('0')) {
      socket.send(`40${JSON.stringify({ token })}`);
    } else {
      for (let i = text.startsWith('40') ? 1000 : 1; i > 0; i--) socket.send('421["status"]');
    }
  });
}

for (let i = 0; i < (transport === 'http' ? 64 : 8); i++) (transport === 'http' ? overHttp : overEvents)();
process.on('disconnect', () => process.exit()).send('begun');
