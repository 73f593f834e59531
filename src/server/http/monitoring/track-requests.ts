/** Counts HTTP requests for `clients`. */
import type { Socket } from 'node:net';
import type { FastifyReply } from 'fastify';
import type { ClientSource, ClientUsage, Services } from '../../../services/dispatcher.ts';
import { identifyClient } from '../../identify-client.ts';

/** The bytes of each socket that are already counted. A proxy sends the requests of many callers on one socket. */
const COUNTED = new WeakMap<Socket, { read: number; written: number }>();

function countNewBytes(usage: ClientUsage, socket: Socket): void {
  const counted = COUNTED.getOrInsertComputed(socket, () => ({ read: 0, written: 0 }));
  const { bytesRead, bytesWritten } = socket;
  // A destroyed socket no longer counts the bytes that it had queued.
  if (bytesRead > counted.read) usage.bytesIn += bytesRead - counted.read;
  if (bytesWritten > counted.written) usage.bytesOut += bytesWritten - counted.written;
  counted.read = bytesRead;
  counted.written = bytesWritten;
}

const identify = ({ request, server }: FastifyReply): ClientSource =>
  identifyClient('http', server.getAuthContext(request), request.socket);

function whenClosed({ raw }: FastifyReply, listener: () => void): void {
  if (raw.destroyed) {
    listener();
    return;
  }
  // A streamed response already has many listeners, and Node would warn about a leak.
  raw.setMaxListeners(raw.getMaxListeners() + 1);
  raw.on('close', listener);
}

/** Returns the group of the caller, and adds the bytes of the request when it ends. */
export function trackRequest({ diagnostics }: Services, reply: FastifyReply): ClientUsage {
  const { socket } = reply.request;
  const usage = diagnostics.clients.openGroup(identify(reply));
  whenClosed(reply, () => countNewBytes(usage, socket));
  return usage;
}

/** Lists a watch or a subscription as a connection, until it ends. */
export function trackStream({ diagnostics }: Services, reply: FastifyReply): ClientUsage {
  const { socket } = reply.request;
  const usage = diagnostics.clients.open(identify(reply));
  usage.updateBytes = () => countNewBytes(usage, socket);
  whenClosed(reply, () => diagnostics.clients.close(usage));
  return usage;
}
