import { once } from 'node:events';
import { connect, createServer, type Server, type Socket } from 'node:net';
import process from 'node:process';
import { getErrorCode } from '../disk-errors.js';
import { RumeurError } from '../../model/base/errors.js';

/** So long a holder may take to tell its pid; it may be stopped, or busy. */
const PROBE_TIMEOUT_MS = 200;
/** What connecting says when nobody listens any more. */
const DEAD_CODES = new Set(['ECONNREFUSED', 'ENOENT']);
/** What it says when somebody listens who has no time for us: more wait in the queue than it holds. */
const BUSY_CODES = new Set(['EAGAIN', 'EBUSY', 'ECONNRESET', 'EPIPE']);

/** Whether a process listens on a liveness socket, and its pid if it sent one. */
export interface LockHolderStatus {
  readonly isAlive: boolean;
  readonly pid?: number | undefined;
}

/** Listens on a socket or pipe until the process ends, and sends the pid to each client. */
export async function openLivenessSocket(path: string): Promise<Server> {
  const server = createServer(sendPid);
  // Without `exclusive` a worker of node:cluster would share the socket with the others, and all would hold the lock.
  server.listen({ path, exclusive: true });
  await once(server, 'listening');
  // A connection that could not be accepted, for want of file descriptors for one: the next may be.
  server.on('error', () => undefined);
  return server.unref();
}

/** Gone at once when nobody is connected, and soon when somebody is. */
export async function closeLivenessSocket(server: Server): Promise<void> {
  await new Promise((resolve) => server.close(resolve));
}

/** @throws the system's error when it does not say whether somebody is there, for want of rights for one */
export function probeLiveness(path: string): Promise<LockHolderStatus> {
  return new Promise((resolve, reject) => {
    let answer = '';
    const socket = connect({ path });
    const timer = setTimeout(() => socket.destroy(), PROBE_TIMEOUT_MS);
    socket.setEncoding('latin1');
    socket.on('data', (text: string) => {
      answer += text;
      // Whoever it is that talks so much.
      if (answer.length > 16) socket.destroy();
    });
    socket.on('error', (error) => {
      const code = getErrorCode(error);
      if (DEAD_CODES.has(code)) resolve({ isAlive: false });
      else if (!BUSY_CODES.has(code)) reject(error);
    });
    socket.on('close', () => {
      clearTimeout(timer);
      resolve({ isAlive: true, pid: parsePid(answer) });
    });
  });
}

function sendPid(socket: Socket): void {
  socket.on('error', () => undefined);
  socket.unref();
  // On Windows the end waits for the other side to read.
  socket.setTimeout(PROBE_TIMEOUT_MS, () => socket.destroy());
  socket.end(`${process.pid}\n`);
  // Not when the other side ends too: a crowd that never does would take all file descriptors.
  socket.destroySoon();
}

/** @param pid where the holder has told it */
export function inUseError(directory: string, pid: number | undefined): RumeurError {
  const by = pid === undefined ? 'another process' : `process ${pid}`;
  return new RumeurError('IN_USE', `the data directory ${directory} is in use by ${by}`, {
    hint: 'stop that peer, or give this one a dataDir of its own',
  });
}

/** A pid as its holder wrote it. */
export function parsePid(text: string): number | undefined {
  return /^\d{1,10}\n$/.test(text) ? Number(text) : undefined;
}
