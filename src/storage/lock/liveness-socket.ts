import { once } from 'node:events';
import { connect, createServer, type Server, type Socket } from 'node:net';
import process from 'node:process';
import { getErrorCode } from '../disk-errors.ts';
import { RumeurError } from '../../model/base/errors.ts';

/** How long to wait for the holder's pid. The holder may be suspended or busy. */
const PROBE_TIMEOUT_MS = 200;
/** Connection errors that mean that no process is listening. */
const DEAD_CODES = new Set(['ECONNREFUSED', 'ENOENT']);
/** Connection errors that mean that a process is listening but its backlog is full. */
const BUSY_CODES = new Set(['EAGAIN', 'EBUSY', 'ECONNRESET', 'EPIPE']);

/** Whether a process listens on a liveness socket, and its pid if it sent one. */
export interface LockHolderStatus {
  readonly isAlive: boolean;
  readonly pid?: number | undefined;
}

/** Listens on a socket or pipe until the process ends, and sends the pid to each client. */
export async function openLivenessSocket(path: string): Promise<Server> {
  const server = createServer(sendPid);
  // Without `exclusive`, node:cluster workers would share the socket, and all of them would hold the lock.
  server.listen({ path, exclusive: true });
  await once(server, 'listening');
  // Ignore accept errors, such as a lack of file descriptors. The next connection may succeed.
  server.on('error', () => undefined);
  return server.unref();
}

/** Closes the socket. Waits briefly if a client is connected. */
export async function closeLivenessSocket(server: Server): Promise<void> {
  await new Promise((resolve) => server.close(resolve));
}

/**
 * Checks whether a process is listening on the socket.
 * @throws a system error if the check is inconclusive, such as a permission error
 */
export function probeLiveness(path: string): Promise<LockHolderStatus> {
  return new Promise((resolve, reject) => {
    let answer = '';
    const socket = connect({ path });
    const timer = setTimeout(() => socket.destroy(), PROBE_TIMEOUT_MS);
    socket.setEncoding('latin1');
    socket.on('data', (text: string) => {
      answer += text;
      // A pid is never this long.
      if (answer.length > 16) socket.destroy();
    });
    socket.on('error', (error) => {
      const code = getErrorCode(error);
      if (DEAD_CODES.has(code)) resolve({ isAlive: false });
      else if (!BUSY_CODES.has(code)) reject(error);
    });
    // `close` also follows an error. It decides the result only if the listener above has not.
    socket.on('close', () => {
      clearTimeout(timer);
      resolve({ isAlive: true, pid: parsePid(answer) });
    });
  });
}

function sendPid(socket: Socket): void {
  socket.on('error', () => undefined);
  socket.unref();
  // Set a timeout, because on Windows, ending a pipe waits until the client has read the data.
  socket.setTimeout(PROBE_TIMEOUT_MS, () => socket.destroy());
  socket.end(`${process.pid}\n`);
  // Do not wait for the client to close. Clients that never close would exhaust the file descriptors.
  socket.destroySoon();
}

/** @param pid the holder's pid, if it is known */
export function inUseError(directory: string, pid: number | undefined): RumeurError {
  const by = pid === undefined ? 'another process' : `process ${pid}`;
  return new RumeurError('IN_USE', `the data directory ${directory} is in use by ${by}`, {
    hint: 'stop that peer, or give this peer a different dataDir, or storage: "memory" if it needs no disk. To share one peer, call openShared() in every process',
  });
}

/** Parses the pid that a lock holder has written or sent: decimal digits and a newline. */
export function parsePid(text: string): number | undefined {
  return /^\d{1,10}\n$/.test(text) ? Number(text) : undefined;
}
