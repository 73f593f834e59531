import { createHmac } from 'node:crypto';
import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Server, type Socket } from 'node:net';
import { createInterface } from 'node:readline';
import tls, { type ConnectionOptions, TLSSocket } from 'node:tls';
import { TrustStore } from '../../src/model/security/trust-store.ts';
import { KeyPair, generateKey } from '../../src/security/key-pair.ts';
import { createSelfSignedCertificate } from '../../src/security/self-signed-certificate.ts';
import type { HandshakeRole } from '../../src/protocol/peer-authentication.ts';

type Fields = Readonly<Record<string, string>>;
type Line = Record<string, unknown>;
interface Target {
  readonly port: number;
}

export const buildRequest = (path: string, fields: Fields = {}): string =>
  [
    `GET ${path} HTTP/1.1`,
    'host: localhost',
    ...Object.entries(fields).map((field) => field.join(': ')),
    '\r\n',
  ].join('\r\n');

export const buildUpgradeRequest = (fields: Fields = {}): string =>
  buildRequest('/rumeur/', { connection: 'upgrade', upgrade: 'TLS/1.3', ...fields });

/**
 * Sends a raw HTTP request. Returns the response status, or 0 if the connection closes without a response.
 */
export function requestStatus(socket: Socket, request: string): Promise<number> {
  socket.write(request);
  return new Promise((resolve) => {
    socket.once('data', (bytes) => {
      const [, status] = String(bytes).split(' ');
      resolve(Number(status));
    });
    socket.once('end', () => resolve(0));
    socket.once('close', () => resolve(0));
    socket.resume();
  });
}

/** One side of the line-based handshake in docs/internals/protocol.md, which a test drives step by step. */
export class HandshakeChannel {
  readonly socket: TLSSocket;
  readonly #role: HandshakeRole;
  readonly #lines: AsyncIterator<string, undefined>;

  constructor(socket: TLSSocket, role: HandshakeRole) {
    this.socket = socket;
    this.#role = role;
    const reader = createInterface(socket).on('error', () => undefined);
    this.#lines = reader[Symbol.asyncIterator]();
  }

  get #channelBinding(): string {
    const binding = this.socket.exportKeyingMaterial(32, 'EXPORTER-Channel-Binding', Buffer.alloc(0));
    return `rumeur ${this.#role}\n${binding.toString('base64url')}`;
  }

  buildProof({ signer }: TrustStore): Line {
    return {
      format: 2,
      key: signer.publicKey,
      signature: signer.sign(this.#channelBinding),
      clock: Date.now(),
    };
  }

  computeMac(secret: string): string {
    return createHmac('sha256', secret).update(this.#channelBinding).digest('base64url');
  }

  /** @returns the next line from the remote side, or `null` at the end of the stream */
  async receive(): Promise<Line | null> {
    const { value: line } = await this.#lines.next();
    if (line === undefined) return null;
    return JSON.parse(line) as Line | null;
  }

  exchange(line: Line | null): Promise<Line | null> {
    this.socket.write(`${JSON.stringify(line)}\n`);
    return this.receive();
  }

  /**
   * Proves possession of a private key, then sends the handshake line that asserts cluster membership.
   * @returns the remote side's response to the membership line
   */
  async claim(identity: TrustStore, claim: Line = {}): Promise<Line | null> {
    await this.exchange(this.buildProof(identity));
    return this.exchange({ path: [], macs: [], ...claim });
  }
}

/** Creates a trust store with a new key that no peer knows. */
export const createUnknownIdentity = (): TrustStore => new TrustStore(new KeyPair());

/**
 * An attacker that connects from a different loopback address. The attacker ignores the protocol, and always
 * leaves it to the peer to close a connection.
 */
export class Intruder {
  readonly #sockets = new Set<Socket>();
  readonly #servers: Server[] = [];

  connect({ port }: Target, localAddress = '127.0.0.66'): Socket {
    return this.#track(
      connect({ port, host: '127.0.0.1', localAddress, allowHalfOpen: true, noDelay: true }),
    );
  }

  /** Performs the HTTP upgrade on a connection, after which the peer waits for the TLS handshake. */
  async upgrade(peer: Target, socket = this.connect(peer)): Promise<Socket> {
    const status = await requestStatus(socket, buildUpgradeRequest());
    if (status !== 101) throw new Error(`no upgrade: ${status}`);
    return socket;
  }

  async encrypt(socket: Socket, options: ConnectionOptions = {}): Promise<TLSSocket> {
    const secure = this.#track(tls.connect({ socket, rejectUnauthorized: false, ...options }));
    await once(secure, 'secureConnect');
    return secure;
  }

  async dial(peer: Target, options?: ConnectionOptions): Promise<HandshakeChannel> {
    const upgraded = await this.upgrade(peer);
    const secure = await this.encrypt(upgraded, options);
    return new HandshakeChannel(secure, 'dialer');
  }

  async listen(onConnection: (socket: Socket) => void): Promise<Target & { url: string }> {
    const server = createServer((socket) => onConnection(this.#track(socket))).listen(0, '127.0.0.1');
    this.#servers.push(server);
    await once(server, 'listening');
    const { port } = server.address() as AddressInfo;
    return { port, url: `http://127.0.0.1:${port}` };
  }

  /**
   * Impersonates a listening peer, using a self-signed certificate.
   * @param triggerDial a callback that makes the victim dial the given URL
   */
  async impersonate(triggerDial: (url: string) => unknown): Promise<HandshakeChannel> {
    const key = generateKey();
    const cert = createSelfSignedCertificate(key, ['127.0.0.1'], new Date(), new Date());
    const plain = await new Promise<Socket>((resolve, reject) => {
      this.listen(resolve)
        .then(({ url }) => triggerDial(url))
        .catch(reject);
    });
    await once(plain, 'data');
    plain.write('HTTP/1.1 101 Switching Protocols\r\nconnection: upgrade\r\nupgrade: TLS/1.3\r\n\r\n');
    const socket = this.#track(new TLSSocket(plain, { isServer: true, key, cert }));
    await once(socket, 'secure');
    return new HandshakeChannel(socket, 'listener');
  }

  /**
   * Completes a TLS handshake in the role of a client or of a peer. A peer first upgrades its connection.
   * @returns the underlying TCP socket
   */
  async belowTls(peer: Target, role: 'client' | 'peer'): Promise<Socket> {
    const below = role === 'peer' ? await this.upgrade(peer) : this.connect(peer);
    const relay = await this.listen((near) => near.pipe(below).pipe(near));
    const secure = await this.encrypt(this.connect(relay));
    await once(secure.resume(), 'session');
    return below.unpipe().resume();
  }

  close(): void {
    // Destroy each TLS socket before its underlying socket.
    for (const socket of [...this.#sockets].reverse()) socket.destroy();
    for (const server of this.#servers.splice(0)) server.close();
  }

  #track<S extends Socket>(socket: S): S {
    this.#sockets.add(socket);
    return socket.on('error', () => undefined).once('close', () => this.#sockets.delete(socket));
  }
}

/**
 * Sends more garbage than fits in the kernel's socket buffers.
 * @returns whether the remote side accepted all of the data
 */
export async function acceptsGarbage(socket: Socket, mebibytes = 64): Promise<boolean> {
  const garbage = Buffer.alloc(2 ** 20, 'x');
  for (let sent = 0; sent < mebibytes; sent++) {
    const error = await new Promise((resolve) => socket.write(garbage, resolve));
    if (error) return false;
  }
  return true;
}
