import type { LinkId } from '../../../src/model/base/ids.ts';
import type { LinkDirection, TransportEvents } from '../../../src/net/transport.ts';
import type { DialFailure } from '../../../src/model/links/dial-failures.ts';

export interface RecordedLink {
  readonly id: LinkId;
  readonly direction: LinkDirection;
  readonly remote: string;
  readonly url: string | undefined;
  readonly messages: Uint8Array[];
  /** The close reason, or `undefined` while the link is open. */
  closed: string | undefined;
}

/** Records the events of a transport, and any violation of the order that `TransportEvents` specifies. */
export class TransportRecorder implements TransportEvents {
  readonly links: RecordedLink[] = [];
  readonly failures: { url: string; reason: string }[] = [];
  readonly violations: string[] = [];
  /** Hooks that are called after a new link or a message has been recorded. */
  onOpened: (id: LinkId) => void = () => undefined;
  onMessage: (link: RecordedLink, bytes: Uint8Array) => void = () => undefined;
  #waiting: (() => void)[] = [];

  opened(id: LinkId, direction: LinkDirection, remote: string, url?: string): void {
    if (this.links.some((link) => link.id === id)) this.violations.push(`link ${id} opened twice`);
    this.links.push({ id, direction, remote, url, messages: [], closed: undefined });
    this.onOpened(id);
    this.#wake();
  }

  received(id: LinkId, bytes: Uint8Array): void {
    const link = this.#checkIsOpen(id, 'received');
    link?.messages.push(bytes);
    if (link !== undefined) this.onMessage(link, bytes);
    this.#wake();
  }

  closed(id: LinkId, reason: string): void {
    const link = this.#checkIsOpen(id, 'closed');
    if (link !== undefined) link.closed = reason;
    this.#wake();
  }

  dialFailed(url: string, { reason }: DialFailure): void {
    this.failures.push({ url, reason });
    this.#wake();
  }

  /** Resolves once `condition` holds. It is checked after each event. */
  async until(condition: () => boolean): Promise<void> {
    while (!condition()) await new Promise<void>((resolve) => this.#waiting.push(resolve));
  }

  /** Resolves with the link at `index`, once that link has opened. */
  async link(index = 0): Promise<RecordedLink> {
    await this.until(() => this.links.length > index);
    return this.links[index] as RecordedLink;
  }

  async closedLink(index = 0): Promise<RecordedLink> {
    const link = await this.link(index);
    await this.until(() => link.closed !== undefined);
    return link;
  }

  /** Returns the link of an event, and records a violation unless the link is open. */
  #checkIsOpen(id: LinkId, event: string): RecordedLink | undefined {
    const link = this.links.find((candidate) => candidate.id === id);
    if (link === undefined) this.violations.push(`${event} on link ${id}, which was never opened`);
    else if (link.closed !== undefined) this.violations.push(`${event} on link ${id} after closed`);
    return link;
  }

  #wake(): void {
    const waiting = this.#waiting;
    this.#waiting = [];
    for (const resolve of waiting) resolve();
  }
}
