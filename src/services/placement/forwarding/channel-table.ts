import { waitAtMost, whenAborted } from '../../../plumbing/async/abort.ts';
import { findTraits } from '../../../contract/operations/operation-table.ts';
import { RumeurError, toRumeurError } from '../../../model/base/errors.ts';
import { FairShare } from '../../../model/base/fair-share.ts';
import type { LinkId } from '../../../model/base/ids.ts';
import type { RelayedBytes } from '../../../replica/core/inputs-and-effects.ts';
import type { Engine } from '../../../runtime/engine.ts';
import { processHeap } from '../../../runtime/js-heap.ts';
import type { Caller } from '../../define-operation.ts';
import { HeldCalls } from '../../held-calls.ts';
import { getMaxBacklog, HolderChannel } from './holder-channel.ts';
import { createStoppingError, OriginChannel } from './origin-channel.ts';
import { type Packet, type PacketOf, RelayStream } from './relay-stream.ts';

/** The limits that a holder applies to each link. */
const MAX_CHANNELS = 16_384;
const MAX_PENDING_CALLS = 16_384;
/** The size of the calls that wait for room on their link, for all links together. */
const MAX_HELD_BYTES = 32 * 2 ** 20;
/** The size of the replies that wait for room on their link. They get at most an eighth of the heap. */
const MAX_WAITING_REPLY_BYTES = 256 * 2 ** 20;
/** How long a stopping holder waits for the calls that it has started, in milliseconds. */
const MAX_DRAIN_MS = 500;
const SUSPECT_CHECK_MS = 250;
/** After a pause of this process that is this long, the forwarding peers may have given up their calls. */
const LONG_PAUSE_MS = 1_500;
/** Calls then wait this long, so that this peer first reads the packets that close their channels. */
const RESUME_DELAY_MS = 250;
const MAX_REASON_LENGTH = 100;

interface AcceptedChannel {
  readonly holder: HolderChannel;
  readonly held: HeldCalls<PacketOf<'call'>>;
}

/** The channels of one link, in both directions. */
interface LinkChannels {
  readonly stream: RelayStream;
  readonly opened: Map<number, OriginChannel>;
  readonly accepted: Map<number, AcceptedChannel>;
  /** The calls that this peer is running, with their ids. */
  readonly pending: Map<Promise<void>, number>;
  readonly timer: NodeJS.Timeout;
  /** When this process was last known to run, and when its last long pause ended, in monotonic time. */
  awakeAt: number;
  resumedAt: number;
  /** Set once the remote peer is stopping: the ids of the only calls that it may still execute. */
  lastCalls?: ReadonlySet<number>;
}

/** Opens and accepts the channels of all links, and passes each packet to its channel. */
export class ChannelTable {
  readonly #engine: Engine;
  readonly #base: Caller;
  readonly #links = new Map<LinkId, LinkChannels>();
  /** The id of each client connection. All channels of a connection have its id. */
  readonly #ids = new WeakMap<AbortSignal, number>();
  readonly #heldBytes = new FairShare(MAX_HELD_BYTES);
  readonly #waitingReplyBytes = new FairShare(Math.min(MAX_WAITING_REPLY_BYTES, processHeap.maxBytes / 8));
  #nextId = 0;
  #isStopping = false;

  constructor(engine: Engine, base: Caller) {
    this.#engine = engine;
    this.#base = base;
  }

  /**
   * Returns the channel of a client connection on a link.
   * @param connection is aborted when the client is gone
   */
  open(connection: AbortSignal, link: LinkId): OriginChannel {
    const id = this.#ids.getOrInsertComputed(connection, () => this.#nextId++);
    const { stream, opened } = this.#getLink(link);
    return opened.getOrInsertComputed(id, () => {
      const channel = new OriginChannel(id, stream, () => {
        removeAbortListener();
        opened.delete(id);
      });
      const removeAbortListener = whenAborted(connection, () => channel.close(createDisconnectedError()));
      return channel;
    });
  }

  #getLink(link: LinkId): LinkChannels {
    return this.#links.getOrInsertComputed(link, () => this.#createChannels(link));
  }

  #createChannels(link: LinkId): LinkChannels {
    const stream = new RelayStream(this.#engine, link);
    // `drain` has notified only the links that had channels.
    if (this.#isStopping) stream.send({ type: 'stopping', running: [] });
    return {
      stream,
      opened: new Map<number, OriginChannel>(),
      accepted: new Map<number, AcceptedChannel>(),
      pending: new Map<Promise<void>, number>(),
      timer: setInterval(() => this.#closeOverdue(link), SUSPECT_CHECK_MS).unref(),
      awakeAt: performance.now(),
      resumedAt: -Infinity,
    };
  }

  /**
   * Pings a holder that has overdue calls, and closes their channels once it is suspected. A responsive
   * holder enforces the timeouts itself, but the link of a frozen one stays open for much longer.
   */
  #closeOverdue(link: LinkId): void {
    const channels = this.#getLink(link);
    recordAwake(channels);
    // Closing a channel would leave the outcome of these calls unknown.
    refuseUnstartedCalls(channels);
    const overdue = [...channels.opened.values()].filter(({ isOverdue }) => isOverdue);
    if (overdue.length === 0) return;
    if (this.#engine.inspector.relayLinks.isResponsive(link)) {
      this.#engine.enqueue({ kind: 'checkLink', link });
      return;
    }
    for (const channel of overdue) {
      channel.close(new RumeurError('PEER_UNREACHABLE', 'the holder does not respond'));
    }
  }

  onDrain(link: LinkId): void {
    this.#links.get(link)?.stream.drained.notify();
  }

  receive({ link, payload, canResend }: RelayedBytes): void {
    if (payload === null) {
      if (canResend) this.#refuseRecentCalls(link);
      this.#closeLink(link);
      return;
    }
    const channels = this.#getLink(link);
    recordAwake(channels);
    try {
      for (const packet of channels.stream.receive(payload)) this.#dispatch(channels, packet);
    } catch (thrown) {
      this.#closeLink(link);
      this.#engine.enqueue({
        kind: 'relayFailed',
        link,
        reason: toRumeurError(thrown).message.slice(0, MAX_REASON_LENGTH),
      });
    }
  }

  #dispatch(channels: LinkChannels, packet: Packet): void {
    if (packet.type === 'call') {
      const channel = this.#accept(channels, packet);
      // A lock must not expire, however many calls are held.
      const isUrgent = findTraits(packet.name)?.subject === 'lock';
      const isHeld = !isUrgent && channel?.held.tryHold(packet);
      if (!isHeld) this.#serve(channels, packet);
    } else if (packet.type === 'close') {
      closeAccepted(channels, packet.channel);
    } else if (packet.type === 'stopping') {
      channels.lastCalls = new Set(packet.running);
      refuseUnstartedCalls(channels);
    } else {
      channels.opened.get(packet.channel)?.receive(packet);
    }
  }

  /** Returns the channel of a call, or `undefined` if the link has no room for another channel. */
  #accept(channels: LinkChannels, { channel, callerId }: PacketOf<'call'>): AcceptedChannel | undefined {
    const { stream, accepted } = channels;
    if (accepted.size >= MAX_CHANNELS) return accepted.get(channel);
    return accepted.getOrInsertComputed(channel, () => {
      const host = {
        // The other half is for the replies to calls that have already started.
        isFull: () => !this.#isStopping && stream.backlog > getMaxBacklog(callerId) / 2,
        whenDrained: () => stream.drained.wait(),
        getDelayMs: () => Math.max(0, channels.resumedAt + RESUME_DELAY_MS - performance.now()),
        run: (call: PacketOf<'call'>, _attachment: unknown, receivedAt: number) =>
          this.#serve(channels, spendTime(call, receivedAt)),
      };
      return {
        holder: new HolderChannel(this.#engine, this.#base, stream, this.#waitingReplyBytes),
        held: new HeldCalls(host, this.#heldBytes, callerId),
      };
    });
  }

  #serve({ stream, accepted, pending }: LinkChannels, call: PacketOf<'call'>): void {
    const { channel, id } = call;
    const fail = (thrown: unknown): void => {
      const { code, message, hint, details } = this.#toForwardedError(thrown).toBody();
      const error: PacketOf<'error'>['error'] = { code, message };
      if (hint) error.hint = hint;
      if (details) error.details = details;
      stream.send({ type: 'error', channel, id, error });
    };
    try {
      if (this.#isStopping) throw createStoppingError();
      const holder = accepted.get(channel)?.holder;
      if (!holder || pending.size >= MAX_PENDING_CALLS) {
        throw new RumeurError('OVERLOADED', 'the holder has too many forwarded calls from this peer', {
          hint: 'retry, or send the call to a holder',
        });
      }
      const replied = holder.execute(call);
      if (!(replied instanceof Promise)) return;
      const done: Promise<void> = replied.catch(fail).finally(() => pending.delete(done));
      pending.set(done, id);
    } catch (thrown) {
      fail(thrown);
    }
  }

  /** A draining holder refuses writes. The forwarding peer must then try another holder. */
  #toForwardedError(thrown: unknown): RumeurError {
    const error = toRumeurError(thrown);
    const isDraining = error.code === 'READ_ONLY' && this.#engine.writeRefusal !== undefined;
    return isDraining ? new RumeurError('BUCKET_UNAVAILABLE', 'the holder is draining') : error;
  }

  /** Makes the calls that have crossed the close of a link try another holder. */
  #refuseRecentCalls(link: LinkId): void {
    const opened = this.#links.get(link)?.opened.values() ?? [];
    const recent = [...opened].filter(({ hasOnlyRecentCalls }) => hasOnlyRecentCalls);
    const error = new RumeurError(
      'BUCKET_UNAVAILABLE',
      'the link has closed before the holder read the call',
    );
    for (const channel of recent) channel.close(error);
  }

  #closeLink(link: LinkId): void {
    const channels = this.#links.get(link);
    if (!channels) return;
    this.#links.delete(link);
    clearInterval(channels.timer);
    channels.stream.close();
    refuseUnstartedCalls(channels);
    const error =
      this.#engine.closedError ?? new RumeurError('PEER_UNREACHABLE', 'the link to the holder has closed');
    for (const channel of [...channels.opened.values()]) channel.close(error);
    for (const id of channels.accepted.keys()) closeAccepted(channels, id);
  }

  closeAll(): void {
    for (const link of [...this.#links.keys()]) this.#closeLink(link);
  }

  /** Refuses further calls, so that their peers use another holder, and waits for the pending ones. */
  async drain(): Promise<void> {
    this.#isStopping = true;
    const channels = [...this.#links.values()].flatMap(({ accepted }) => [...accepted.values()]);
    for (const { held } of channels) held.releaseAll();
    for (const { stream, pending } of this.#links.values()) {
      stream.send({ type: 'stopping', running: [...pending.values()] });
    }
    const calls = [...this.#links.values()].flatMap(({ pending }) => [...pending.keys()]);
    await waitAtMost(Promise.all(calls), MAX_DRAIN_MS);
  }
}

function recordAwake(channels: LinkChannels): void {
  const now = performance.now();
  if (now - channels.awakeAt > LONG_PAUSE_MS) channels.resumedAt = now;
  channels.awakeAt = now;
}

/** The link may close before a stopping holder has refused these calls, which would leave their outcome unknown. */
function refuseUnstartedCalls({ opened, lastCalls }: LinkChannels): void {
  if (!lastCalls) return;
  for (const channel of opened.values()) channel.refuseAllExcept(lastCalls);
}

function closeAccepted({ accepted }: LinkChannels, id: number): void {
  const channel = accepted.get(id);
  // Without their channel, the held calls are refused and not run.
  accepted.delete(id);
  channel?.held.releaseAll();
  channel?.holder.close();
}

export const createDisconnectedError = (): RumeurError =>
  new RumeurError('CLOSED', 'the client has disconnected');

/** Takes the time for which a call was held from its deadline. */
function spendTime(call: PacketOf<'call'>, receivedAt: number): PacketOf<'call'> {
  if (!call.deadline) return call;
  const heldMs = Math.floor(performance.now() - receivedAt);
  const { elapsedMs, remainingMs } = call.deadline;
  return { ...call, deadline: { elapsedMs: elapsedMs + heldMs, remainingMs: remainingMs - heldMs } };
}
