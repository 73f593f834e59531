// Starts a peer, and serves the page from another port, so that it also loads while the peer is down.
import { once } from 'node:events';
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';
import { build } from 'esbuild';
import express from 'express';
import { Peer } from 'rumeur';

const { TODO_PORT = '3061', TODO_PEER = '3062' } = process.env;
const origin = `http://localhost:${TODO_PORT}`;

const openPeer = () =>
  Peer.open({
    name: 'todo',
    port: Number(TODO_PEER),
    dataDir: '.rumeur/todo',
    allowedOrigins: [origin, `http://127.0.0.1:${TODO_PORT}`],
    log: { level: 'warn' },
  });

/** @param {Error} error @returns {never} */
function exitWithError(error) {
  console.error(`The to-do list did not start: ${error.message}`);
  console.error('Is it already running? TODO_PORT and TODO_PEER set other ports.');
  process.exit(1);
}

const { outputFiles } = await build({
  entryPoints: [fileURLToPath(new URL('app.js', import.meta.url))],
  bundle: true,
  format: 'esm',
  write: false,
  define: { 'process.env.TODO_PEER': JSON.stringify(TODO_PEER) },
});
const site = express()
  .get('/app.js', (_request, response) => response.type('js').send(outputFiles[0].text))
  .use(express.static(fileURLToPath(new URL('public', import.meta.url))))
  .listen(Number(TODO_PORT), '127.0.0.1');
await once(site, 'listening').catch(exitWithError);

/** @type {Peer | undefined} */
let peer = await openPeer().catch(exitWithError);

async function togglePeer() {
  if (peer) {
    await peer.close();
    peer = undefined;
    console.log('The peer is down. Press Enter to start it.');
  } else {
    peer = await openPeer();
    console.log('The peer is up. Press Enter to stop it.');
  }
}

async function stop() {
  await peer?.close();
  process.exit();
}
process.on('SIGINT', stop).on('SIGTERM', stop);

console.log(`\nThe to-do list is running. Open ${origin} in two tabs.\n`);
console.log('Press Enter to stop or start the peer, and Ctrl-C to quit.');
for await (const line of createInterface({ input: process.stdin })) {
  if (line === '') await togglePeer();
}
