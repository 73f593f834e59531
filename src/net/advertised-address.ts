import { isWildcardHost } from '../model/base/address-checks.ts';
import type { ListenAddress } from './http/http-mux.ts';
import { formatAuthority } from '../model/base/host-formats.ts';

/**
 * The address at which a peer listens, and the URL that it advertises. The address may be unknown at first,
 * because a shared HTTP server can start listening after the peer opens. After `close()`, the last known
 * address is still reported.
 */
export class AdvertisedAddress {
  readonly #advertised: string | undefined;
  readonly #address: () => ListenAddress | undefined;
  #last: ListenAddress | undefined;

  constructor(advertised: string | undefined, address: () => ListenAddress | undefined) {
    this.#advertised = advertised;
    this.#address = address;
  }

  /** Caches the address. Call it before the server is closed. */
  remember(): void {
    this.#last = this.#address() ?? this.#last;
  }

  get #current(): ListenAddress | undefined {
    this.remember();
    return this.#last;
  }

  /** The listening port, or 0 if it is not known yet. */
  get port(): number {
    return this.#current?.port ?? 0;
  }

  /** A URL that works on this machine; empty while the address is unknown. */
  get url(): string {
    return this.advertisedUrl ?? this.buildUrl();
  }

  /** Builds the local peer's URL from the given host. Used when the server listens on a wildcard address. */
  buildUrl(host = '127.0.0.1'): string {
    const current = this.#current;
    return current ? formatUrl({ ...current, host }) : '';
  }

  /**
   * The URL that is sent to other peers. Unless `advertise` is configured, the URL is `null` until the server
   * is listening, and also if the server listens on a wildcard address.
   */
  get advertisedUrl(): string | null {
    const current = this.#current;
    if (this.#advertised !== undefined) return this.#advertised;
    if (!current || isWildcardHost(current.host)) return null;
    return formatUrl(current);
  }
}

const formatUrl = ({ scheme, host, port }: ListenAddress): string =>
  `${scheme}://${formatAuthority(host, port)}`;
