import { createHmac } from 'node:crypto';
import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Server, type Socket } from 'node:net';
import { createInterface } from 'node:readline';
import tls, { type ConnectionOptions, TLSSocket } from 'node:tls';
import { TrustStore } from '../../src/model/security/trust-store.js';
import { KeyPair, generateKey } from '../../src/security/key-pair.js';
import { createSelfSignedCertificate } from '../../src/security/self-signed-certificate.js';
import type { HandshakeRole } from '../../src/protocol/peer-authentication.js';

type Fields = Readonly<Record<string, string>>;
type Line = Record<string, unknown>;
interface Target {
  readonly port: number;
}

export const requestOf = (path: string, fields: Fields = {}): string =>
  [
    `GET ${path} HTTP/1.1`,
    'host: localhost',
    ...Object.entries(fields).map((field) => field.join(': ')),
    '\r\n',
  ].join('\r\n');

export const upgradeOf = (fields: Fields = {}): string =>
  requestOf('/rumeur/', { connection: 'upgrade', upgrade: 'TLS/1.3', ...fields });

/** @returns the status of the answer; 0 where the connection ends without one */
export function statusOf(socket: Socket, request: string): Promise<number> {
  socket.write(request);
  return new Promise((resolve) => {
    socket.once('data', (bytes) => resolve(Number(String(bytes).split(' ')[1])));
    for (const event of ['end', 'close']) socket.once(event, () => resolve(0)).resume();
  });
}

/** The lines of a handshake, said by hand as docs/internals/protocol.md has them. */
export class Channel {
  readonly socket: TLSSocket;
  readonly #role: HandshakeRole;
  readonly #lines: AsyncIterator<string, undefined>;

  constructor(socket: TLSSocket, role: HandshakeRole) {
    this.socket = socket;
    this.#role = role;
    this.#lines = createInterface(socket)
      .on('error', () => undefined)
      [Symbol.asyncIterator]();
  }

  get #bound(): string {
    const binding = this.socket.exportKeyingMaterial(32, 'EXPORTER-Channel-Binding', Buffer.alloc(0));
    return `rumeur ${this.#role}\n${binding.toString('base64url')}`;
  }

  proofOf({ signer }: TrustStore): Line {
    return { key: signer.publicKey, signature: signer.sign(this.#bound), clock: Date.now() };
  }

  macOf(secret: string): string {
    return createHmac('sha256', secret).update(this.#bound).digest('base64url');
  }

  /** @returns the next line of the other side; `null` at the end */
  async hear(): Promise<Line | null> {
    return JSON.parse((await this.#lines.next()).value ?? 'null') as Line | null;
  }

  say(line: Line | null): Promise<Line | null> {
    this.socket.write(`${JSON.stringify(line)}\n`);
    return this.hear();
  }

  /** Proves a key, and makes a claim. @returns the answer to that */
  async claim(as: TrustStore, claim: Line = {}): Promise<Line | null> {
    await this.say(this.proofOf(as));
    return this.say({ path: [], macs: [], ...claim });
  }
}

/** A key that nobody knows yet, with what it has signed. */
export const newcomer = (): TrustStore => new TrustStore(new KeyPair());

/** Somebody at another address of loopback, who keeps to no rule, and never hangs up by himself. */
export class Intruder {
  readonly #sockets = new Set<Socket>();
  readonly #servers: Server[] = [];

  connect({ port }: Target, localAddress = '127.0.0.66'): Socket {
    return this.#kept(connect({ port, host: '127.0.0.1', localAddress, allowHalfOpen: true, noDelay: true }));
  }

  /** A connection on which the peer waits for TLS to begin. */
  async upgrade(peer: Target, socket = this.connect(peer)): Promise<Socket> {
    const status = await statusOf(socket, upgradeOf());
    if (status !== 101) throw new Error(`no upgrade: ${status}`);
    return socket;
  }

  async encrypt(socket: Socket, options: ConnectionOptions = {}): Promise<TLSSocket> {
    const secure = this.#kept(tls.connect({ socket, rejectUnauthorized: false, ...options }));
    await once(secure, 'secureConnect');
    return secure;
  }

  async dial(peer: Target, options?: ConnectionOptions): Promise<Channel> {
    return new Channel(await this.encrypt(await this.upgrade(peer), options), 'dialer');
  }

  async listen(take: (socket: Socket) => void): Promise<Target & { url: string }> {
    const server = createServer((socket) => take(this.#kept(socket))).listen(0, '127.0.0.1');
    this.#servers.push(server);
    await once(server, 'listening');
    const { port } = server.address() as AddressInfo;
    return { port, url: `http://127.0.0.1:${port}` };
  }

  /** Answers as a peer would, with a certificate of his own. @param send makes somebody dial this url */
  async waylay(send: (url: string) => unknown): Promise<Channel> {
    const key = generateKey();
    const cert = createSelfSignedCertificate(key, ['127.0.0.1'], new Date(), new Date());
    const plain = await new Promise<Socket>((resolve, reject) => {
      this.listen(resolve)
        .then(({ url }) => send(url))
        .catch(reject);
    });
    await once(plain, 'data');
    plain.write('HTTP/1.1 101 Switching Protocols\r\nconnection: upgrade\r\nupgrade: TLS/1.3\r\n\r\n');
    const socket = this.#kept(new TLSSocket(plain, { isServer: true, key, cert }));
    await once(socket, 'secure');
    return new Channel(socket, 'listener');
  }

  /** A connection with TLS begun on it. @returns what lies below that */
  async belowTls(peer: Target, isUpgraded: boolean): Promise<Socket> {
    const below = isUpgraded ? await this.upgrade(peer) : this.connect(peer);
    const relay = await this.listen((near) => near.pipe(below).pipe(near));
    const secure = await this.encrypt(this.connect(relay));
    await once(secure.resume(), 'session');
    return below.unpipe().resume();
  }

  leave(): void {
    // TLS before what lies below it.
    for (const socket of [...this.#sockets].reverse()) socket.destroy();
    for (const server of this.#servers.splice(0)) server.close();
  }

  #kept<S extends Socket>(socket: S): S {
    this.#sockets.add(socket);
    return socket.on('error', () => undefined).once('close', () => this.#sockets.delete(socket));
  }
}

/** Sends more than the system's buffers hold. @returns whether all was taken */
export async function swallows(socket: Socket, mebibytes = 64): Promise<boolean> {
  const garbage = Buffer.alloc(2 ** 20, 'x');
  for (let sent = 0; sent < mebibytes; sent++)
    if (await new Promise((resolve) => socket.write(garbage, resolve))) return false;
  return true;
}
