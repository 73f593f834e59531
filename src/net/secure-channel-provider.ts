import type { IncomingMessage, Server } from 'node:http';
import type { Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import type { PeerIdentity } from '../protocol/peer-identity.js';

/**
 * Upgrades peer connections to TLS and authenticates both sides. The link protocol inside the channel is the
 * same as with security off.
 */
export interface SecureChannelProvider {
  /** Whether links are made without too, in permissive mode. */
  readonly isOptional: boolean;
  /** Listens nowhere, and gets the connections that have passed `acceptUpgrade`. */
  readonly innerServer: Server;
  /** @returns `undefined` where the other side is to be met as a peer with security off. @throws RumeurError */
  dial(url: string, signal: AbortSignal): Promise<Socket | undefined>;
  /** Takes over a connection that asks for the upgrade to TLS. @returns false where its address has failed too often */
  acceptUpgrade(request: IncomingMessage): boolean;
  getIdentity(socket: Duplex): PeerIdentity | undefined;
  /** Whether the key that was proven on it has not been evicted since. */
  isMemberConnection(socket: Duplex): boolean;
}
