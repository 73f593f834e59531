/**
 * The packets of forwarded calls. Each is one line of JSON in the byte stream that the `relay` messages of a
 * link carry. Small packets thus share a message, and a large packet spans several.
 */
import { Buffer } from 'node:buffer';
import * as z from 'zod';
import { ConditionVariable } from '../../../plumbing/async/condition-variable.ts';
import { ERROR_CODES, RumeurError } from '../../../model/base/errors.ts';
import type { LinkId } from '../../../model/base/ids.ts';
import { MAX_ELEMENTS } from '../../../protocol/limits.ts';
import type { Engine } from '../../../runtime/engine.ts';
import { ownerSchema } from '../../ephemeral/operations.ts';

/** Enough for the largest batch or page, even if every character of its values needs an escape. */
const MAX_PACKET_BYTES = 24 * 2 ** 20;
const MAX_PAYLOAD_BYTES = 2 ** 18;
/** A sender splits a packet only into full payloads, apart from the first and the last part. */
const MAX_PACKET_PARTS = MAX_PACKET_BYTES / MAX_PAYLOAD_BYTES + 2;
/** One UTF-16 code unit takes at most this many bytes in UTF-8. */
const MAX_BYTES_PER_CODE_UNIT = 3;
const NEWLINE = 0x0a;

const id = z.int().nonnegative();
const fields = z.record(z.string(), z.unknown());
const errorBody = z.object({
  code: z.enum(ERROR_CODES).catch('INTERNAL'),
  message: z.string(),
  hint: z.string().exactOptional(),
  details: fields.exactOptional(),
});

const reply = z.object({
  value: z.unknown(),
  found: z.boolean().exactOptional(),
  isBehind: z.literal(true).exactOptional(),
  more: z.literal(true).exactOptional(),
  after: z.string().exactOptional(),
  context: z.string().nullable().exactOptional(),
  session: z.string().exactOptional(),
});

const grant = z.object({
  accesses: z.array(z.enum(['read', 'write', 'admin'])).readonly(),
  bucket: z.string(),
  key: z.string(),
  isPrefix: z.boolean(),
});

const packet = z.discriminatedUnion('type', [
  z.object({
    type: z.literal('call'),
    channel: id,
    id,
    name: z.string(),
    args: z.array(z.unknown()).max(2),
    options: fields,
    callerId: z.string().max(128).optional(),
    /** Present for the call of a JWT, whose stored keys only the holder can count. */
    subjectGrants: z.array(grant).readonly().optional(),
    /** The owner of an ephemeral write. Its host is the forwarding peer. */
    owner: ownerSchema.readonly().optional(),
    maxPageBytes: z.int().positive().optional(),
    /** The `attemptMs` of the caller, or else its `replyWithinMs`. */
    leaderWaitMs: z.int().positive().optional(),
    /** The `attemptMs` of the caller. */
    sessionWaitMs: z.int().positive().optional(),
    /** The deadline of the call, counted from the time of sending. Protocol 18 lacks it. */
    deadline: z.object({ elapsedMs: z.int().nonnegative(), remainingMs: z.int() }).optional(),
  }),
  z.object({ type: z.literal('close'), channel: id }),
  // The holder sends these.
  z.object({ type: z.literal('reply'), channel: id, id, reply }),
  z.object({ type: z.literal('error'), channel: id, id, error: errorBody }),
  // The holder starts no further call. `running` lists those that it has started, but not answered.
  z.object({ type: z.literal('stopping'), running: z.array(id) }),
]);

export type Packet = z.output<typeof packet>;
export type PacketOf<T extends Packet['type']> = Extract<Packet, { type: T }>;

export class RelayStream {
  readonly link: LinkId;
  /** Notified when `backlog` has fallen, or when a channel has closed. */
  readonly drained = new ConditionVariable();
  readonly #engine: Engine;
  #outgoing: string[] = [];
  #outgoingLength = 0;
  #enqueued = 0;
  /** The start of a packet whose end has not arrived. */
  #partial: Uint8Array[] = [];
  #partialBytes = 0;
  #isClosed = false;

  constructor(engine: Engine, link: LinkId) {
    this.#engine = engine;
    this.link = link;
  }

  /** The newest protocol of the remote peer. */
  get protocol(): number | undefined {
    return this.#engine.inspector.findProtocol(this.link);
  }

  /** The bytes that the remote peer has not read yet. */
  get backlog(): number {
    return this.#outgoingLength + this.#engine.inspector.relayLinks.measureBacklog(this.link, this.#enqueued);
  }

  /** @throws `TOO_LARGE` */
  send(sent: Packet): void {
    const line = `${JSON.stringify(sent)}\n`;
    const mayBeTooLarge = MAX_BYTES_PER_CODE_UNIT * line.length > MAX_PACKET_BYTES;
    if (mayBeTooLarge && Buffer.byteLength(line) > MAX_PACKET_BYTES) {
      throw new RumeurError('TOO_LARGE', 'the call or its reply is too large to be forwarded', {
        hint: 'split the call, or send it to a holder of the bucket',
      });
    }
    this.#outgoingLength += line.length;
    this.#outgoing.push(line);
    if (this.#outgoing.length === 1) process.nextTick(() => this.#flush());
  }

  #flush(): void {
    const bytes = Buffer.from(this.#outgoing.join(''));
    this.#outgoing = [];
    this.#outgoingLength = 0;
    this.#enqueued += bytes.length;
    for (let at = 0; at < bytes.length && !this.#isClosed; at += MAX_PAYLOAD_BYTES) {
      this.#engine.enqueue({
        kind: 'relay',
        link: this.link,
        payload: bytes.subarray(at, at + MAX_PAYLOAD_BYTES),
      });
    }
  }

  /** Yields the packets that a payload completes. @throws if a packet is malformed or too large */
  *receive(payload: Uint8Array): Generator<Packet> {
    let from = 0;
    while (from < payload.length) {
      const newlineAt = payload.indexOf(NEWLINE, from);
      const isComplete = newlineAt >= 0;
      const end = isComplete ? newlineAt : payload.length;
      const part = payload.subarray(from, end);
      this.#partial.push(part);
      this.#partialBytes += part.length;
      if (this.#partialBytes > MAX_PACKET_BYTES || this.#partial.length > MAX_PACKET_PARTS) {
        throw new Error('the packet is too large');
      }
      if (!isComplete) return;
      const line = Buffer.concat(this.#partial);
      this.#partial = [];
      this.#partialBytes = 0;
      from = end + 1;
      // A short line cannot exceed the limit, so it needs no scan.
      if (line.length > MAX_ELEMENTS && countStructuralBytes(line) > MAX_ELEMENTS) {
        throw new Error('the packet has too many elements');
      }
      const json: unknown = JSON.parse(line.toString());
      yield packet.parse(json);
    }
  }

  close(): void {
    this.#isClosed = true;
  }
}

/** Counts the bytes of JSON text that are outside strings. They bound the objects that parsing allocates. */
function countStructuralBytes(json: Uint8Array): number {
  const quote = 0x22;
  const backslash = 0x5c;
  let count = 0;
  let isInString = false;
  for (let i = 0; i < json.length; i++) {
    if (json[i] === quote) {
      isInString = !isInString;
    } else if (!isInString) {
      count++;
    } else if (json[i] === backslash) {
      // Skip the escaped character, which may be a quote.
      i++;
    }
  }
  return count;
}
