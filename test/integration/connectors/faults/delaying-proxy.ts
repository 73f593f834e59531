import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';

/**
 * A TCP proxy that can delay requests like a network. Unlike `Proxy`, it shows what it holds, and delivers
 * that data even if the client has closed its connection since.
 */
export class DelayingProxy {
  readonly #server = createServer((client) => this.#forward(client));
  readonly #sockets = new Set<Socket>();
  readonly #target: URL;
  /** The delayed requests, or `undefined` while the proxy forwards them at once. */
  #held: { readonly upstream: Socket; readonly bytes: Buffer }[] | undefined;

  constructor(targetUrl: string) {
    this.#target = new URL(targetUrl);
  }

  /** Returns the URL of the target, with the port of the proxy. */
  async listen(): Promise<string> {
    await once(this.#server.listen(0, '127.0.0.1'), 'listening');
    const url = new URL(this.#target);
    url.port = String((this.#server.address() as AddressInfo).port);
    return url.href;
  }

  get heldText(): string {
    const chunks = this.#held?.map(({ bytes }) => bytes) ?? [];
    return Buffer.concat(chunks).toString();
  }

  hold(): void {
    this.#held = [];
  }

  /** Delivers the held requests, and resolves when the server has responded to them or disconnected. */
  async release(): Promise<void> {
    const held = (this.#held ?? []).filter(({ upstream }) => !upstream.destroyed);
    this.#held = undefined;
    const responses = held.map(
      ({ upstream }) => new Promise((resolve) => upstream.once('data', resolve).once('close', resolve)),
    );
    for (const { upstream, bytes } of held) upstream.write(bytes);
    await Promise.all(responses);
  }

  close(): void {
    for (const socket of this.#sockets) socket.destroy();
    this.#server.close();
  }

  #forward(client: Socket): void {
    const upstream = connect(Number(this.#target.port), '127.0.0.1');
    for (const socket of [client, upstream]) {
      socket.setNoDelay();
      this.#sockets.add(socket);
      // The `close` event follows.
      socket.on('error', () => undefined).on('close', () => this.#sockets.delete(socket));
    }
    client.on('data', (bytes: Buffer) => {
      if (this.#held === undefined) upstream.write(bytes);
      else this.#held.push({ upstream, bytes });
    });
    client.on('close', () => {
      if (this.#held === undefined) upstream.end();
    });
    upstream.on('data', (bytes: Buffer) => client.write(bytes));
    upstream.on('close', () => client.destroy());
  }
}
