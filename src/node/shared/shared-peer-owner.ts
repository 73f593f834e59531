/**
 * The process that runs a shared peer, and both sides of its private port.
 *
 * That port accepts only requests with the secret of the `OwnerRecord`. A WebSocket is a client with the rights
 * of an embedded peer. Any other request asks for the owner's state: the status is 503 while the peer starts or
 * stops, and otherwise 200 with a body that stays open until the lock is free.
 */
import { randomUUID, timingSafeEqual } from 'node:crypto';
import { once } from 'node:events';
import { createServer, get, type IncomingMessage, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import process from 'node:process';
import type { EmbeddedConfig } from '../embedded-config.ts';
import { pollUntil } from '../../plumbing/async/poll-until.ts';
import type { DirectoryLock } from '../../storage/lock/directory-lock.ts';
import { PeerNode } from '../peer-node.ts';
import { digestConfig } from './shared-config.ts';
import { PROTOCOL_MAX } from '../../protocol/limits.ts';
import type { OwnerRecord, SharedDirectory } from './shared-directory.ts';

export const OWNER_HOST = '127.0.0.1';
export const SECRET_HEADER = 'rumeur-secret';
const PROOF_HEADER = 'rumeur-proof';
const SERVING_STATUS = 200;
const BUSY_STATUS = 503;
/** The limit keeps a silent peer or a long transfer from using up the deadlines of the waiting calls. */
const CATCH_UP_WAIT = { intervalMs: 10, timeoutMs: 2_000 };

export class SharedPeerOwner {
  readonly #lock: DirectoryLock;
  readonly #secret = randomUUID();
  readonly #proof = randomUUID();
  readonly #listener = createServer((request, response) => this.#reportState(request, response));
  /** Never listens. It receives the WebSockets that have presented the secret. */
  readonly #trustedServer = createServer();
  /** Present while the peer serves. */
  #node: PeerNode | undefined;

  constructor(lock: DirectoryLock) {
    this.#lock = lock;
    this.#listener.on('upgrade', (request, socket, head) => {
      if (this.#node && this.#hasSecret(request)) this.#trustedServer.emit('upgrade', request, socket, head);
      else socket.destroy();
    });
  }

  /** Starts the peer. Call `close` afterwards, even if it fails. @throws the errors of `Peer.open` */
  async open(config: EmbeddedConfig, directory: SharedDirectory): Promise<OwnerRecord> {
    // Without `exclusive`, the primary of node:cluster would share the port with the application's servers.
    this.#listener.listen({ host: OWNER_HOST, port: 0, exclusive: true });
    await once(this.#listener, 'listening');
    // Ignore accept errors, such as a lack of file descriptors. The other process tries again.
    this.#listener.on('error', () => undefined);
    const record = {
      pid: process.pid,
      port: (this.#listener.address() as AddressInfo).port,
      secret: this.#secret,
      proof: this.#proof,
      config: digestConfig(config),
      protocol: PROTOCOL_MAX,
    };
    // Publish the address first, so that the other processes can distinguish a long start from a frozen owner.
    await directory.writeOwner(record);
    const node = await PeerNode.open(config, () => Date.now(), { trustedServer: this.#trustedServer });
    // The other processes are already serving users. Without this wait, their messages would reach no other host.
    await pollUntil(() => !node.services.catchUp.delaysReads, CATCH_UP_WAIT);
    this.#node = node;
    node.logger.info({ event: 'shared-owner' }, `process ${record.pid} runs the shared peer`);
    return record;
  }

  #hasSecret({ headers }: IncomingMessage): boolean {
    const presented = Buffer.from(String(headers[SECRET_HEADER]));
    const expected = Buffer.from(this.#secret);
    return presented.length === expected.length && timingSafeEqual(presented, expected);
  }

  #reportState(request: IncomingMessage, response: ServerResponse): void {
    if (!this.#hasSecret(request)) {
      response.destroy();
      return;
    }
    response.setHeader(PROOF_HEADER, this.#proof);
    if (this.#node) response.writeHead(SERVING_STATUS).flushHeaders();
    else response.writeHead(BUSY_STATUS).end();
  }

  /** Finishes the calls of all processes, stops the peer, and then lets another process take over. */
  async close(): Promise<void> {
    const node = this.#node;
    this.#node = undefined;
    try {
      await node?.release();
    } finally {
      await this.#lock.release();
      this.#listener.close();
      this.#listener.closeAllConnections();
      await node?.close();
    }
  }
}

export type OwnerState =
  { readonly kind: 'serving'; readonly ended: Promise<void> } | { readonly kind: 'busy' | 'silent' };

/** Asks an owner for its state. Never rejects. @param signal closes the connection, which resolves `ended` */
export function watchOwner(
  { port, secret, proof }: OwnerRecord,
  timeoutMs: number,
  signal: AbortSignal,
): Promise<OwnerState> {
  return new Promise((resolve) => {
    const request = get({
      host: OWNER_HOST,
      port,
      headers: { [SECRET_HEADER]: secret },
      agent: false,
      signal,
    });
    const timer = setTimeout(() => request.destroy(), timeoutMs);
    const ended = new Promise<void>((onEnded) => request.once('close', onEnded));
    // A `close` event follows each error.
    request.on('error', () => undefined);
    request.once('close', () => {
      clearTimeout(timer);
      resolve({ kind: 'silent' });
    });
    request.once('response', (response) => {
      if (response.headers[PROOF_HEADER] !== proof) {
        request.destroy();
        return;
      }
      clearTimeout(timer);
      response.resume();
      if (response.statusCode === SERVING_STATUS) resolve({ kind: 'serving', ended });
      else resolve({ kind: 'busy' });
    });
  });
}
