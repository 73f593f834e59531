import { isAnywhere } from '../model/base/addresses.js';
import type { Address } from './http/http-mux.js';

/** Where a peer is reached. A server that it shares may begin to listen late, and a closed peer is still called what it was. */
export class Place {
  readonly #advertised: string | undefined;
  readonly #address: () => Address | undefined;
  #last: Address | undefined;

  constructor(advertised: string | undefined, address: () => Address | undefined) {
    this.#advertised = advertised;
    this.#address = address;
  }

  /** Before the server is closed. */
  remember(): void {
    this.#last = this.#present;
  }

  get #present(): Address | undefined {
    return (this.#last = this.#address() ?? this.#last);
  }

  /** 0 while it is not known. */
  get port(): number {
    return this.#present?.port ?? 0;
  }

  /** For who is on this machine; empty while it is not known. */
  get url(): string {
    return this.told ?? this.urlAt();
  }

  /** Where we listen on every address: by one of them. */
  urlAt(host = '127.0.0.1'): string {
    const present = this.#present;
    return present ? urlOf({ ...present, host }) : '';
  }

  /** What other peers are told; `null` when we listen on every address and none is advertised, and while we do not listen. */
  get told(): string | null {
    const present = this.#present;
    return this.#advertised ?? (present && !isAnywhere(present.host) ? urlOf(present) : null);
  }
}

const urlOf = ({ scheme, host, port }: Address): string =>
  `${scheme}://${host.includes(':') ? `[${host}]` : host}:${port}`;
