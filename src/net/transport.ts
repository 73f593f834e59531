import type { LinkId } from '../model/base/ids.ts';
import type { PeerIdentity } from '../protocol/authenticated-peer-identity.ts';
import type { DialFailure } from '../model/links/dial-failures.ts';

/** Which side dialled: the other peer (`in`) or this peer (`out`). */
export type LinkDirection = 'in' | 'out';

/**
 * The events of a transport. Each link reports `opened` once, then its messages in order, then `closed` once.
 */
export interface TransportEvents {
  /**
   * A link has opened.
   * @param remote the other side's network address, for logs
   * @param url the dialled URL, for outgoing links
   * @param identity the other side's authenticated identity, on a secure link
   */
  opened(link: LinkId, direction: LinkDirection, remote: string, url?: string, identity?: PeerIdentity): void;
  received(link: LinkId, bytes: Uint8Array): void;
  /** More bytes of a message have arrived. The transport repeats this event while a slow message is incomplete. */
  receiving?(link: LinkId): void;
  closed(link: LinkId, reason: string): void;
  /** A dial failed, so no link was opened. `url` is the one passed to `dial`. */
  dialFailed(url: string, failure: DialFailure): void;
}

/**
 * Carries whole messages, in order, over links between peers. It does not inspect messages or redial.
 *
 * The caller decides which peers to dial, and when to retry. It may use a link id from `opened` until
 * `closed`. `send` gives no confirmation, and messages in flight are lost if the link closes, so the caller
 * must recover them itself. The caller must also limit how much it sends: a link whose backlog grows too
 * large is closed. It must not modify bytes after passing them to `send`, and must call `stop` when it shuts
 * down.
 *
 * An implementation reports failures as events instead of throwing, and never emits an event synchronously
 * from a method call.
 */
export interface Transport {
  /**
   * Starts one connection attempt, which ends with an `opened` or `dialFailed` event. The call is ignored if
   * the URL is already being dialled.
   */
  dial(url: string): void;
  /** Queues a message. If the link has already ended, the message is silently dropped. */
  send(link: LinkId, bytes: Uint8Array): void;
  /** Closes a link after its queued messages have been sent, and then emits the `closed` event. */
  close(link: LinkId, reason: string): void;
  /**
   * Stops reading from the link until `resume`, which applies back-pressure to the other side. Messages that
   * were already read may still arrive. A remote close may be reported only after `resume`. `close` resumes
   * automatically.
   */
  pause(link: LinkId): void;
  resume(link: LinkId): void;
  /** Closes every link and stops accepting and dialling. */
  stop(): Promise<void>;
}

export type TransportFactory = (events: TransportEvents) => Transport;

/** Creates a transport that intercepts calls and events, for example to inject faults. */
export type TransportWrapper = (open: TransportFactory, events: TransportEvents) => Transport;
