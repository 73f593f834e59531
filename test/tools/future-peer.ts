import type { LinkId, PeerId } from '../../src/model/base/ids.ts';
import { StandaloneHttpServer } from '../../src/net/http/standalone-http-server.ts';
import { SocketIoTransport } from '../../src/net/socket-io-transport.ts';
import { encodeMessage } from '../../src/protocol/codec.ts';
import { PROTOCOL_MAX } from '../../src/protocol/limits.ts';
import { RawPeer } from './raw-peer.ts';

const NEXT_PROTOCOL = PROTOCOL_MAX + 1;

/**
 * A peer from a future release. It accepts connections and sends a HELLO with an unknown protocol version.
 */
export class FuturePeer {
  dials = 0;
  readonly #server = new StandaloneHttpServer({ host: '127.0.0.1' });
  readonly #transport: SocketIoTransport;

  private constructor(hello: Uint8Array) {
    const ignore = (): void => undefined;
    this.#transport = new SocketIoTransport(
      { server: this.#server },
      {
        opened: (link: LinkId) => {
          this.dials++;
          this.#transport.send(link, hello);
        },
        received: ignore,
        closed: ignore,
        dialFailed: ignore,
      },
    );
  }

  /** @param former a stopped peer whose id and port to take */
  static async listen(former?: { readonly id: string; readonly port: number }): Promise<FuturePeer> {
    const hello = RawPeer.buildHello({
      protocol: [NEXT_PROTOCOL, NEXT_PROTOCOL],
      ...(former && { peer: former.id as PeerId }),
    });
    const future = new FuturePeer(encodeMessage(hello));
    await future.#server.listen('127.0.0.1', former?.port ?? 0);
    return future;
  }

  get url(): string {
    return `http://127.0.0.1:${this.#server.port}`;
  }

  async close(): Promise<void> {
    await this.#transport.stop();
    await this.#server.close();
  }
}
