// Starts a peer, and serves the page on two ports. A browser stores separate data for each, like two devices.
import { once } from 'node:events';
import { readFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import { connect } from 'node:net';
import { createInterface } from 'node:readline';
import { pipeline } from 'node:stream';
import { fileURLToPath } from 'node:url';
import { build } from 'esbuild';
import { Peer } from 'rumeur';

const { TODO_PORT = '3061', TODO_PEER = '3062', TODO_PORT_2 = '3063' } = process.env;

/** @param {Error} error @returns {never} */
function exitWithError(error) {
  console.error(`The to-do list did not start: ${error.message}`);
  console.error('Is it already running? TODO_PORT, TODO_PORT_2 and TODO_PEER set other ports.');
  process.exit(1);
}

const { outputFiles } = await build({
  entryPoints: [fileURLToPath(new URL('app.js', import.meta.url))],
  bundle: true,
  format: 'esm',
  write: false,
});
const readPublic = (/** @type {string} */ name) =>
  readFile(new URL(`public/${name}`, import.meta.url), 'utf8');
const files = new Map([
  ['/', { type: 'text/html', text: await readPublic('index.html') }],
  ['/app.js', { type: 'text/javascript', text: outputFiles[0].text }],
  ['/service-worker.js', { type: 'text/javascript', text: await readPublic('service-worker.js') }],
]);

/** Serves the page, and relays its WebSocket to the peer. Returns a function that cuts both. @param {string} port */
async function serve(port) {
  const server = createServer(({ url = '' }, response) => {
    const file = files.get(url.split('?')[0]);
    if (file) response.writeHead(200, { 'content-type': file.type }).end(file.text);
    else response.writeHead(404).end();
  });
  const webSockets = new Set();
  server.on('upgrade', ({ url, headers }, socket) => {
    const upstream = connect({ port: Number(TODO_PEER), host: '127.0.0.1', noDelay: true });
    const lines = Object.entries(headers).map(([name, value]) => `${name}: ${value}\r\n`);
    upstream.write(`GET ${url} HTTP/1.1\r\n${lines.join('')}\r\n`);
    webSockets.add(socket);
    pipeline(socket, upstream, socket, () => webSockets.delete(socket));
  });
  await once(server.listen(Number(port), '127.0.0.1'), 'listening').catch(exitWithError);
  return () => {
    server.close().closeAllConnections();
    for (const socket of webSockets) socket.destroy();
  };
}

const peer = await Peer.open({
  name: 'todo',
  port: Number(TODO_PEER),
  dataDir: '.rumeur/todo',
  buckets: { todos: { policy: 'leader', voters: 1 } },
  limits: { valueBytes: 65_536 },
  allowedOrigins: [TODO_PORT, TODO_PORT_2].flatMap((port) => [
    `http://localhost:${port}`,
    `http://127.0.0.1:${port}`,
  ]),
  log: { level: 'warn' },
}).catch(exitWithError);
await serve(TODO_PORT);
/** @type {(() => void) | undefined} */
let cutNetwork = await serve(TODO_PORT_2);

async function toggleNetwork() {
  if (cutNetwork) {
    cutNetwork();
    cutNetwork = undefined;
    console.log('Device 2 is offline. Press Enter to reconnect it.');
  } else {
    cutNetwork = await serve(TODO_PORT_2);
    console.log('Device 2 has a network again. Press Enter to cut it.');
  }
}

async function stop() {
  await peer.close();
  process.exit();
}
process.on('SIGINT', stop).on('SIGTERM', stop);

console.log(`
The to-do list is running. Open both pages side by side:

  Device 1  http://localhost:${TODO_PORT}
  Device 2  http://localhost:${TODO_PORT_2}

Press Enter to cut the network of device 2, and Ctrl-C to quit.`);
for await (const line of createInterface({ input: process.stdin })) {
  if (line === '') await toggleNetwork();
}
