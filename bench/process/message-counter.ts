/* Counts what comes over a link of Socket.IO, in a thread of its own. */
import { parentPort, workerData } from 'node:worker_threads';
import { io } from 'socket.io-client';

const socket = io(`http://127.0.0.1:${String(workerData)}`, { transports: ['websocket'] });
let count = 0;
socket.on('message', () => count++);
socket.on('end', () => {
  parentPort?.postMessage(count);
  socket.disconnect();
});
