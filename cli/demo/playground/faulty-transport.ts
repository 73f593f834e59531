import type { LinkId } from '../../../src/model/base/ids.js';
import type { TransportFactory, Transport, TransportEvents } from '../../../src/net/transport.js';

/** The urls that a peer reaches, each with its delay in milliseconds. */
export type LinkDelays = Readonly<Record<string, number>>;

const CUT = 'the link is cut';

/** The network as one peer of a demo has it. It outlasts a transport: after a failure of the disk there is a new one. */
export class LinkFaults {
  #delays: LinkDelays = {};
  #transport: FaultyTransport | undefined;

  set(delays: LinkDelays): void {
    this.#delays = delays;
    this.#transport?.closeCutLinks();
  }

  wrapTransport(open: TransportFactory, events: TransportEvents): Transport {
    return (this.#transport = new FaultyTransport(open, events, (url) => this.#delays[url]));
  }
}

interface OutboundLink {
  readonly url: string;
  /** For both directions. */
  readonly line: DelayLine;
  isCut: boolean;
}

/** Cuts and delays the links that it has dialled, both ways. Each link was dialled by one end, and only that knows where it leads. */
class FaultyTransport implements Transport {
  readonly #inner: Transport;
  readonly #events: TransportEvents;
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
        // It may have been cut while it was dialled.
        queueMicrotask(() => this.closeCutLinks());
      },
      received: (link, bytes) => this.#carry(link, () => events.received(link, bytes)),
      closed: (link, reason) =>
        this.#delay(link, () => {
          this.#dialled.delete(link);
          events.closed(link, reason);
        }),
      dialFailed: (url, reason) => events.dialFailed(url, reason),
    });
  }

  closeCutLinks(): void {
    for (const [link, dialled] of this.#dialled) {
      if (dialled.isCut || this.#delayTo(dialled.url) !== undefined) continue;
      dialled.isCut = true;
      dialled.line.flush();
      this.#inner.close(link, CUT);
    }
  }

  dial(url: string): void {
    if (this.#delayTo(url) === undefined) setImmediate(() => this.#events.dialFailed(url, CUT));
    else this.#inner.dial(url);
  }

  send(link: LinkId, bytes: Uint8Array): void {
    this.#carry(link, () => this.#inner.send(link, bytes));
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
    // A goodbye is not to end with the process.
    this.#isStopping = true;
    for (const { line } of this.#dialled.values()) line.flush();
    return this.#inner.stop();
  }

  /** A message that is on its way when the link is cut is lost. */
  #carry(link: LinkId, deliver: () => void): void {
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

/** Does things later, and in the order in which they came, also where the delay has become shorter between two. */
export class DelayLine {
  readonly #waiting: { readonly dueAt: number; readonly action: () => void }[] = [];
  #timer: NodeJS.Timeout | undefined;

  after(delayMs: number, action: () => void): void {
    if (delayMs === 0 && this.#waiting.length === 0) return action();
    this.#waiting.push({ dueAt: performance.now() + delayMs, action });
    if (this.#waiting.length === 1) this.#runUntil(performance.now());
  }

  /** Does all that waits, now. */
  flush(): void {
    this.#runUntil(Infinity);
  }

  #runUntil(now: number): void {
    while (this.#waiting[0] && this.#waiting[0].dueAt <= now) this.#waiting.shift()?.action();
    clearTimeout(this.#timer);
    const [next] = this.#waiting;
    if (next) this.#timer = setTimeout(() => this.#runUntil(performance.now()), next.dueAt - now);
  }
}
