import { type Dot, dotToText } from '../../src/model/vector/dot.ts';
import { decodeMessage } from '../../src/protocol/codec.ts';
import { listFrames } from '../../src/protocol/push-message-codec.ts';
import { collectEntries } from '../../src/protocol/frame/frame-builder.ts';
import type { SimPeer } from '../sim-peer.ts';
import type { SimObserver, World } from '../world.ts';
import { MeasurementWindow, type TrackedWrite } from './measurement-window.ts';

/**
 * The contents of a message. `size` is the total number of writes in it, and `writes` contains those that are
 * being tracked.
 */
interface MessagePayload {
  readonly size: number;
  readonly writes: readonly TrackedWrite[];
}

const EMPTY_PAYLOAD: MessagePayload = { size: 0, writes: [] };

/** Tracks each write from peer to peer by decoding the messages that carry it. */
export class DeliveryTracker {
  readonly #world: World;
  readonly #writes = new Map<string, TrackedWrite>();
  /** A cache of decoded messages. Many peers receive the same bytes, which are decoded only once. */
  readonly #payloads = new WeakMap<Uint8Array, MessagePayload>();
  #window: MeasurementWindow;

  constructor(world: World) {
    this.#world = world;
    this.#window = new MeasurementWindow(world);
  }

  /** The hooks that feed the tracker. Assign them to `World.observer`. */
  get observer(): SimObserver {
    return {
      handled: (peer, input, step) => {
        if (input.kind !== 'writes') return;
        for (const { after } of step.persist?.puts ?? []) {
          const made = after.find(({ writerId }) => writerId === peer.replica.core.writerId);
          if (made) this.#recordWrite(peer, made);
        }
      },
      delivered: (from, to, kind, bytes) => this.#delivered(from, to, kind, bytes),
    };
  }

  /** Starts a new measurement window for the writes that follow. */
  begin(): MeasurementWindow {
    this.#window = new MeasurementWindow(this.#world);
    return this.#window;
  }

  #recordWrite(writer: SimPeer, dot: Dot): void {
    this.#writes.set(dotToText(dot), this.#window.recordWrite(writer, dot.seq));
  }

  #delivered(from: SimPeer, to: SimPeer, kind: string, bytes: Uint8Array): void {
    if (kind !== 'push' && kind !== 'chunk') return;
    const { size, writes } = this.#getPayload(bytes);
    for (const write of writes) write.window.delivered(from, to, write, kind, bytes.length / size);
  }

  #getPayload(bytes: Uint8Array): MessagePayload {
    let payload = this.#payloads.get(bytes);
    if (payload === undefined) {
      payload = this.#decodePayload(bytes);
      this.#payloads.set(bytes, payload);
    }
    return payload;
  }

  #decodePayload(bytes: Uint8Array): MessagePayload {
    const message = decodeMessage(bytes);
    if (message.type !== 'push' && message.type !== 'chunk') return EMPTY_PAYLOAD;
    const frames = message.type === 'push' ? listFrames(message) : message.frames;
    const dots = collectEntries(frames);
    const writes = dots.map((dot) => this.#writes.get(dotToText(dot))).filter((write) => write !== undefined);
    return { size: dots.length, writes };
  }
}
