import type { IncomingMessage } from 'node:http';
import type { RumeurError } from '../../model/base/errors.js';
import { ALL_KEYS, EVERYWHERE } from '../../model/security/grant.js';
import type { Keyring } from '../../security/keyring.js';
import type { SecureListener } from '../../security/secure-listener.js';
import type { Audit } from './audit.js';
import { CheckedPass, unauthenticated } from './authorizer.js';
import { type Holder, Holders } from './principal-store.js';
import { Logins } from './logins.js';

/** Between two looks at who has expired, milliseconds. A timer for each would miss a clock that is set. */
const ROUND_MS = 250;
/** An administrator who revokes his own token has so long to hear the answer, milliseconds; he can begin nothing. */
const LAST_ANSWER_MS = 300;

/** Who has come. With a `failure` he is to be refused, and his pass is that of his address, which pays for it. */
export interface Arrival {
  readonly pass: CheckedPass;
  readonly failure?: string;
}

interface Stay {
  readonly pass: CheckedPass;
  readonly end: (why: RumeurError) => void;
}

/** Other schemes are those of a proxy. */
const bearerOf = ({ headers }: IncomingMessage): string | undefined =>
  /^bearer\b(.*)/i.exec(headers.authorization ?? '')?.[1]?.trim();

/** Hands out passes to the clients of a secure peer, and shows out whose pass has lapsed. */
export class Warden {
  readonly secureListener: SecureListener;
  readonly logins: Logins;
  readonly #holders: Holders;
  readonly #audit: Audit;
  readonly #stays = new Set<Stay>();
  readonly #rounds = setInterval(() => this.#goRound(), ROUND_MS).unref();

  constructor(keyring: Keyring, secureListener: SecureListener, audit: Audit) {
    this.secureListener = secureListener;
    this.logins = new Logins(keyring.register.self, keyring.hooks.clock);
    this.#holders = new Holders(keyring);
    this.#audit = audit;
    keyring.onChange(() => this.#goRound());
  }

  /** @param auth as a client of Socket.IO has sent it. @param address where the connection of `request` may be over by now */
  identify(
    request: IncomingMessage,
    auth: Readonly<Record<string, unknown>> = {},
    address = this.secureListener.resolveSource(request).address,
  ): Arrival {
    const [token, proof] = [auth['token'] ?? bearerOf(request), auth['proof']];
    if (token === undefined && proof === undefined) return { pass: this.passAt(address) };
    const holder =
      token === undefined
        ? this.logins.holderOf(proof, request.headers.cookie)
        : this.#holders.ofToken(token);
    const failure = holder ? holder.lapse?.() : 'this token is not known here, or was revoked';
    return failure === undefined
      ? { pass: this.passAt(address, holder) }
      : { pass: this.passAt(address), failure };
  }

  passAt(address: string, holder: Holder = this.#holders.ofAddress(address)): CheckedPass {
    return new CheckedPass(holder, address, this.#audit);
  }

  /**
   * Lets a client or a request in. @param end is called when its pass lapses
   * @returns what to call when it has left. @throws `UNAUTHENTICATED`, `RATE_LIMITED`
   */
  admit({ pass, failure }: Arrival, end: Stay['end']): () => void {
    if (failure !== undefined) {
      this.secureListener.rateLimiter.recordFailure(pass.address);
      throw pass.refuse({ act: 'login' }, unauthenticated(failure));
    }
    const [give, stay] = [pass.take('connections'), { pass, end }];
    this.#stays.add(stay);
    return () => {
      this.#stays.delete(stay);
      give();
    };
  }

  #goRound(): void {
    for (const stay of this.#stays) {
      const { pass, end } = stay;
      const lapse = pass.holder.lapse?.();
      if (lapse === undefined) continue;
      this.#stays.delete(stay);
      const why = unauthenticated(lapse);
      if (pass.may('admin', EVERYWHERE, ALL_KEYS)) setTimeout(end, LAST_ANSWER_MS, why).unref();
      else end(why);
    }
  }

  close(): void {
    clearInterval(this.#rounds);
  }
}
