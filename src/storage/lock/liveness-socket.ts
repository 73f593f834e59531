import { once } from 'node:events';
import { connect, createServer, type Server, type Socket } from 'node:net';
import process from 'node:process';
import { codeOf } from '../errors.js';
import { toPid } from './in-use.js';

/** So long a holder may take to tell its pid; it may be stopped, or busy. */
const ANSWER_MS = 200;
/** What connecting says when nobody listens any more. */
const DEAD = new Set(['ECONNREFUSED', 'ENOENT']);
/** What it says when somebody listens who has no time for us: more wait in the queue than it holds. */
const BUSY = new Set(['EAGAIN', 'EBUSY', 'ECONNRESET', 'EPIPE']);

/** Whether somebody listens, and its pid where it told that. */
export interface Life {
  readonly isAlive: boolean;
  readonly pid?: number | undefined;
}

/** Listens on a socket or pipe for as long as this process lives, which this does not prolong; tells who asks our pid. */
export async function live(path: string): Promise<Server> {
  const server = createServer(tellPid);
  // Without `exclusive` a worker of node:cluster would share the socket with the others, and all would hold the lock.
  server.listen({ path, exclusive: true });
  await once(server, 'listening');
  // A connection that could not be accepted, for want of file descriptors for one: the next may be.
  server.on('error', () => undefined);
  return server.unref();
}

/** Gone at once when nobody is connected, and soon when somebody is. */
export async function end(server: Server): Promise<void> {
  await new Promise((resolve) => server.close(resolve));
}

/** @throws the system's error when it does not say whether somebody is there, for want of rights for one */
export function askForLife(path: string): Promise<Life> {
  return new Promise((resolve, reject) => {
    let answer = '';
    const socket = connect({ path });
    const timer = setTimeout(() => socket.destroy(), ANSWER_MS);
    socket.setEncoding('latin1');
    socket.on('data', (text: string) => {
      answer += text;
      // Whoever it is that talks so much.
      if (answer.length > 16) socket.destroy();
    });
    socket.on('error', (error) => {
      const code = codeOf(error);
      if (DEAD.has(code)) resolve({ isAlive: false });
      else if (!BUSY.has(code)) reject(error);
    });
    socket.on('close', () => {
      clearTimeout(timer);
      resolve({ isAlive: true, pid: toPid(answer) });
    });
  });
}

function tellPid(socket: Socket): void {
  socket.on('error', () => undefined);
  socket.unref();
  // On Windows the end waits for the other side to read.
  socket.setTimeout(ANSWER_MS, () => socket.destroy());
  socket.end(`${process.pid}\n`);
  // Not when the other side ends too: a crowd that never does would take all file descriptors.
  socket.destroySoon();
}
