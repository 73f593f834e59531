import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';

/**
 * A TCP proxy that can delay requests like a network. Unlike `Proxy`, it shows what it holds, and delivers
 * that data even if the client has closed its connection since.
 */
export class DelayingProxy {
  readonly #server = createServer((near) => this.#forward(near));
  readonly #sockets = new Set<Socket>();
  readonly #target: URL;
  #held: { readonly far: Socket; readonly bytes: Buffer }[] | undefined;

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
    const held = (this.#held ?? []).filter(({ far }) => !far.destroyed);
    this.#held = undefined;
    const responses = held.map(
      ({ far }) => new Promise((resolve) => far.once('data', resolve).once('close', resolve)),
    );
    for (const { far, bytes } of held) far.write(bytes);
    await Promise.all(responses);
  }

  close(): void {
    for (const socket of this.#sockets) socket.destroy();
    this.#server.close();
  }

  #forward(near: Socket): void {
    const far = connect(Number(this.#target.port), '127.0.0.1');
    for (const socket of [near, far]) {
      socket.setNoDelay();
      this.#sockets.add(socket);
      // The `close` event follows.
      socket.on('error', () => undefined).on('close', () => this.#sockets.delete(socket));
    }
    near.on('data', (bytes: Buffer) => {
      if (this.#held === undefined) far.write(bytes);
      else this.#held.push({ far, bytes });
    });
    near.on('close', () => {
      if (this.#held === undefined) far.end();
    });
    far.on('data', (bytes: Buffer) => near.write(bytes));
    far.on('close', () => near.destroy());
  }
}
