import { isSameAddress } from '../../../src/model/base/address-checks.ts';
import type { LinkId } from '../../../src/model/base/ids.ts';
import type { TransportFactory, Transport, TransportEvents } from '../../../src/net/transport.ts';

/** Maps the URL of each demo peer that a peer can reach to the delay of that link, in milliseconds. */
export type LinkDelays = Readonly<Record<string, number>>;

const CUT = 'the link is cut, or is not part of the demo';

/**
 * Stores the link faults of one demo peer. The faults are kept outside the transport, because the transport
 * is recreated after a disk failure.
 */
export class LinkFaults {
  #delays: LinkDelays = {};
  #transport: FaultyTransport | undefined;

  set(delays: LinkDelays): void {
    this.#delays = delays;
    this.#transport?.closeCutLinks();
  }

  /** @param demoUrls the peers of the demo. Links to other addresses have no faults. */
  wrapTransport(open: TransportFactory, events: TransportEvents, demoUrls: readonly string[]): Transport {
    this.#transport = new FaultyTransport(open, events, (url) => {
      const demoUrl = demoUrls.find((known) => isSameAddress(known, url));
      return demoUrl === undefined ? 0 : this.#delays[demoUrl];
    });
    return this.#transport;
  }
}

interface OutboundLink {
  readonly url: string;
  /** The delay queue, shared by sent and received messages. */
  readonly line: DelayLine;
  isCut: boolean;
}

/**
 * A transport that can cut and delay links. Of the two peers on a link, only the one that dialled knows the
 * other's URL. The dialling peer therefore applies the faults in both directions.
 */
class FaultyTransport implements Transport {
  readonly #inner: Transport;
  readonly #events: TransportEvents;
  /** Returns `undefined` if the link to the URL is cut. */
  readonly #delayTo: (url: string) => number | undefined;
  readonly #dialled = new Map<LinkId, OutboundLink>();
  #isStopping = false;

  constructor(open: TransportFactory, events: TransportEvents, delayTo: (url: string) => number | undefined) {
    this.#events = events;
    this.#delayTo = delayTo;
    this.#inner = open({
      opened: (link, direction, remote, url, proven) => {
        if (url !== undefined) this.#dialled.set(link, { url, line: new DelayLine(), isCut: false });
        events.opened(link, direction, remote, url, proven);
        // The link may have been cut while the connection was being established.
        queueMicrotask(() => this.closeCutLinks());
      },
      received: (link, bytes) => this.#deliver(link, () => events.received(link, bytes)),
      receiving: (link) => this.#deliver(link, () => events.receiving?.(link)),
      closed: (link, reason) =>
        this.#delay(link, () => {
          this.#dialled.delete(link);
          events.closed(link, reason);
        }),
      dialFailed: (url, failure) => events.dialFailed(url, failure),
    });
  }

  closeCutLinks(): void {
    for (const [link, dialled] of this.#dialled) {
      const isReachable = this.#delayTo(dialled.url) !== undefined;
      if (isReachable || dialled.isCut) continue;
      dialled.isCut = true;
      dialled.line.flush();
      this.#inner.close(link, CUT);
    }
  }

  dial(url: string): void {
    if (this.#delayTo(url) === undefined) setImmediate(() => this.#events.dialFailed(url, { reason: CUT }));
    else this.#inner.dial(url);
  }

  send(link: LinkId, bytes: Uint8Array): void {
    this.#deliver(link, () => this.#inner.send(link, bytes));
  }

  close(link: LinkId, reason: string): void {
    this.#delay(link, () => this.#inner.close(link, reason));
  }

  pause(link: LinkId): void {
    this.#inner.pause(link);
  }

  resume(link: LinkId): void {
    this.#inner.resume(link);
  }

  stop(): Promise<void> {
    // Flush the delayed messages, so that the goodbye message is sent before the process exits.
    this.#isStopping = true;
    for (const { line } of this.#dialled.values()) line.flush();
    return this.#inner.stop();
  }

  /** Delivers a message after the link's delay, unless the link is cut first. */
  #deliver(link: LinkId, deliver: () => void): void {
    this.#delay(link, () => {
      if (!this.#dialled.get(link)?.isCut) deliver();
    });
  }

  #delay(link: LinkId, action: () => void): void {
    const dialled = this.#dialled.get(link);
    if (dialled && !this.#isStopping) dialled.line.after(this.#delayTo(dialled.url) ?? 0, action);
    else action();
  }
}

/**
 * Runs actions after a delay. Actions always run in FIFO order, even if a later action has a shorter delay.
 */
export class DelayLine {
  readonly #waiting: { readonly dueAt: number; readonly action: () => void }[] = [];
  #timer: NodeJS.Timeout | undefined;

  after(delayMs: number, action: () => void): void {
    if (delayMs === 0 && this.#waiting.length === 0) {
      action();
      return;
    }
    this.#waiting.push({ dueAt: performance.now() + delayMs, action });
    // The first waiting action starts the timer. Later actions find it running.
    if (this.#waiting.length === 1) this.#runUntil(performance.now());
  }

  /** Runs all waiting actions now. */
  flush(): void {
    this.#runUntil(Infinity);
  }

  #runUntil(now: number): void {
    for (;;) {
      const oldest = this.#waiting[0];
      if (!oldest || oldest.dueAt > now) break;
      this.#waiting.shift();
      oldest.action();
    }
    clearTimeout(this.#timer);
    const [next] = this.#waiting;
    if (next) this.#timer = setTimeout(() => this.#runUntil(performance.now()), next.dueAt - now);
  }
}
