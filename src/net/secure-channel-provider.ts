import type { IncomingMessage, Server } from 'node:http';
import type { Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import type { Proven } from '../protocol/peer-identity.js';

/** What makes a connection one between members: encrypted, and with both sides proven. Within it all goes on as between peers with security off. */
export interface Seals {
  /** Whether links are made without too, in permissive mode. */
  readonly isOptional: boolean;
  /** Listens nowhere, and gets the connections that have passed `answer`. */
  readonly inside: Server;
  /** @returns `undefined` where the other side is to be met as a peer with security off. @throws RumeurError */
  call(url: string, signal: AbortSignal): Promise<Socket | undefined>;
  /** Takes over a connection that asks for the upgrade to TLS. @returns false where its address has failed too often */
  answer(request: IncomingMessage): boolean;
  provenOn(socket: Duplex): Proven | undefined;
  /** Whether the key that was proven on it has not been evicted since. */
  isOfMember(socket: Duplex): boolean;
}
