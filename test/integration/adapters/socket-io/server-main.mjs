// A Socket.IO server in its own process. Usage: `node server-main.mjs <embedded|remote> <peer URL>`
import { Peer } from 'rumeur';
import { connect } from 'rumeur/client';
import { createAdapter } from 'rumeur/socket.io';
import { Server } from 'socket.io';

const [mode, url] = process.argv.slice(2);
const config = { port: 0, storage: 'memory', peers: [url], log: { level: 'silent' } };
const db = mode === 'remote' ? await connect(url) : await Peer.open(config);
const io = new Server({ adapter: createAdapter(db) });

// Blocks the event loop for good, so that later requests stay in flight.
io.on('freeze', () => process.kill(process.pid, 'SIGSTOP'));
