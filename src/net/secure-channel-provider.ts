import type { IncomingMessage, Server } from 'node:http';
import type { Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import type { PeerIdentity } from '../protocol/authenticated-peer-identity.ts';

/**
 * Upgrades peer connections to TLS and authenticates both sides. The link protocol inside the channel is the
 * same as with security off.
 */
export interface SecureChannelProvider {
  /** Whether unencrypted links are allowed too, as in permissive mode. */
  readonly isOptional: boolean;
  /** A non-listening server that receives the connections which `acceptUpgrade` has authenticated. */
  readonly innerServer: Server;
  /**
   * Dials a cluster member and authenticates it.
   * @param onStep called after each step of the handshake, so that the caller can restart its time limit
   * @returns `undefined` if the caller should fall back to an unencrypted link
   * @throws RumeurError
   */
  dial(url: string, signal: AbortSignal, onStep?: () => void): Promise<Socket | undefined>;
  /**
   * Takes over a connection that requests the TLS upgrade.
   * @returns false if the connection's source address is rate-limited
   */
  acceptUpgrade(request: IncomingMessage): boolean;
  getIdentity(socket: Duplex): PeerIdentity | undefined;
  /**
   * Whether the connection was authenticated with the public key of a current cluster member. Returns false
   * if that key has since been evicted from the cluster.
   */
  isMemberConnection(socket: Duplex): boolean;
}
