import type { Server as HttpServer } from 'node:http';
import type { Server } from 'socket.io';
import type { LinkId } from '../model/base/ids.ts';
import { type DialOptions, dialPeer } from './dial-peer.ts';
import { computeBacklogLimit, PeerLink, type PeerConnection } from './peer-link.ts';
import { createPeerServer } from './peer-server.ts';
import { createDialFailure, type DialFailure } from '../model/links/dial-failures.ts';
import { CLOSE_REASONS } from './disconnect-reasons.ts';
import { IdleConnections } from './idle-connections.ts';
import type { LinkDirection, Transport, TransportEvents } from './transport.ts';
import { PEERS_PATH } from './url-paths.ts';
import type { SecureChannelProvider } from './secure-channel-provider.ts';
import type { Duplex } from 'node:stream';
import { findLargest } from '../model/base/table-registry.ts';

/** Assigns a path of an HTTP server to one transport at a time. */
export interface LinkServer {
  mount(path: string): HttpServer;
  /** Responds with 503 to requests for the path until it is mounted again. */
  unmount(path: string): void;
}

export interface SocketIoTransportOptions {
  /** Accepts incoming links. Without it, the transport only dials. */
  server?: LinkServer;
  /** Present only in a secure cluster. */
  secureChannels?: SecureChannelProvider | undefined;
  /** The maximum message size. The receiver closes a link that delivers a larger message. Default 17 MiB. */
  maxMessageBytes?: number;
  /** The maximum number of incoming links. Outgoing links are not limited by it. Default 64. */
  maxLinks?: number;
  /** The time limit for a dial, in milliseconds. Default 5,000. */
  dialTimeoutMs?: number;
  /** How long a closing link may take to send its backlog, in milliseconds. Default 1,000. */
  closeGraceMs?: number;
}

/**
 * Carries links over Socket.IO, using WebSocket only. Each message is one binary frame. Events are never
 * emitted synchronously from a method call.
 */
export class SocketIoTransport implements Transport {
  readonly #events: TransportEvents;
  readonly #dialOptions: DialOptions;
  readonly #closeGraceMs: number;
  #lastLink = 0;
  readonly #links = new Map<LinkId, PeerLink>();
  /** The dials in progress, mapping each URL to its cancel function. */
  readonly #dials = new Map<string, (failure: DialFailure) => void>();
  readonly #server: Server | undefined;
  readonly #mounts: LinkServer | undefined;
  #incoming = 0;
  /** Incoming links that have not delivered a message yet. */
  readonly #silent = new IdleConnections<PeerLink>();
  #stopped: Promise<void> | undefined;
  #idle: PromiseWithResolvers<void> | undefined;

  constructor(options: SocketIoTransportOptions, events: TransportEvents) {
    this.#events = events;
    const { maxMessageBytes = 17 * 1024 * 1024, dialTimeoutMs = 5000, secureChannels } = options;
    this.#dialOptions = { timeoutMs: dialTimeoutMs, maxMessageBytes, secureChannels };
    const { closeGraceMs = 1000, maxLinks = 64 } = options;
    this.#closeGraceMs = closeGraceMs;
    this.#mounts = options.server;
    if (!options.server) return;
    this.#server = createPeerServer(options.server.mount(PEERS_PATH), {
      maxMessageBytes,
      maxLinks,
      hasCapacity: () => {
        if (this.#stopped !== undefined) return false;
        if (this.#incoming < maxLinks) return true;
        return this.#evictIdleLink();
      },
      open: (connection, socket) => this.#open('in', connection, socket),
    });
  }

  dial(url: string): void {
    if (this.#dials.has(url)) return;
    const cancel = dialPeer(url, this.#dialOptions, {
      connected: (connection, socket) => {
        this.#dials.delete(url);
        return this.#open('out', connection, socket, url);
      },
      failed: (failure) => {
        this.#dials.delete(url);
        this.#events.dialFailed(url, failure);
        this.#checkIdle();
      },
    });
    this.#dials.set(url, cancel);
    if (this.#stopped !== undefined) cancel(createDialFailure('stopped'));
  }

  send(link: LinkId, bytes: Uint8Array): void {
    this.#links.get(link)?.send(bytes, this.#getBacklogLimit);
  }

  /** The largest backlog of any link, in unsent bytes. */
  get largestBacklog(): number {
    return findLargest(this.#links.values(), ({ backlog }) => backlog);
  }

  readonly #getBacklogLimit = (): number => {
    let totalBytes = 0;
    for (const { backlog } of this.#links.values()) totalBytes += backlog;
    return computeBacklogLimit(totalBytes, this.#links.size);
  };

  close(link: LinkId, reason: string): void {
    this.#links.get(link)?.close(reason);
  }

  pause(link: LinkId): void {
    this.#links.get(link)?.pause();
  }

  resume(link: LinkId): void {
    this.#links.get(link)?.resume();
  }

  stop(): Promise<void> {
    this.#stopped ??= this.#stop();
    return this.#stopped;
  }

  async #stop(): Promise<void> {
    this.#mounts?.unmount(PEERS_PATH);
    this.#idle = Promise.withResolvers();
    for (const cancel of this.#dials.values()) cancel(createDialFailure('stopped'));
    for (const link of this.#links.values()) link.close(CLOSE_REASONS.stopped);
    this.#checkIdle();
    await this.#idle.promise;
    await this.#server?.close();
  }

  #checkIdle(): void {
    if (this.#links.size === 0 && this.#dials.size === 0) this.#idle?.resolve();
  }

  #open(
    direction: LinkDirection,
    connection: PeerConnection,
    socket: Duplex | undefined,
    url?: string,
  ): PeerLink {
    this.#lastLink++;
    const id = this.#lastLink as LinkId;
    const link = new PeerLink(id, direction, connection, this.#owner, this.#closeGraceMs);
    this.#links.set(link.id, link);
    if (direction === 'in') {
      this.#incoming++;
      this.#silent.add(link);
    }
    const identity = socket && this.#dialOptions.secureChannels?.getIdentity(socket);
    this.#events.opened(id, direction, connection.remote, url, identity);
    return link;
  }

  #evictIdleLink(): boolean {
    const oldest = this.#silent.takeOldest();
    oldest?.close(CLOSE_REASONS.silent);
    return oldest !== undefined;
  }

  readonly #owner = {
    firstMessage: (link: PeerLink): void => this.#silent.delete(link),
    received: (link: LinkId, bytes: Uint8Array): void => this.#events.received(link, bytes),
    receiving: (link: LinkId): void => this.#events.receiving?.(link),
    closed: (id: LinkId, reason: string): void => {
      const link = this.#links.get(id);
      if (link?.direction === 'in') this.#incoming--;
      if (link) this.#silent.delete(link);
      this.#links.delete(id);
      this.#events.closed(id, reason);
      this.#checkIdle();
    },
  };
}
