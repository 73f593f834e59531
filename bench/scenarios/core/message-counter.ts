/* A worker thread that counts the messages received on a Socket.IO connection. */
import { parentPort, workerData } from 'node:worker_threads';
import { io } from 'socket.io-client';

const socket = io(`http://127.0.0.1:${String(workerData)}`, { transports: ['websocket'] });
let count = 0;
socket.on('message', () => count++);
socket.on('end', () => {
  parentPort?.postMessage(count);
  socket.disconnect();
});
