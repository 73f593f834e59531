import { type Field, uint, MalformedMessage } from './codec/fields.js';
import { pack, unpackList } from './codec/msgpack.js';
import { Frame } from './frame/frame.js';
import { FRAME_KIND, HOPS_OFFSET } from './frame/layout.js';
import { MAX_HOPS, MAX_MESSAGE_BYTES } from './limits.js';
import { type Message, type PackedMessage, MESSAGE_TABLE } from './messages.js';
import { decodePush, encodePush, listFrames } from './push.js';

/** A message is one MessagePack array: its type's number, then its fields in order. See docs/internals/protocol.md. */
export function encodeMessage(message: Message): Uint8Array {
  if (message.type === 'push') return encodePush(listFrames(message), message.hops);
  const [number, fields] = MESSAGE_TABLE[message.type];
  return pack(fields as Field<PackedMessage>, message, number);
}

const TYPES = new Map(
  Object.entries(MESSAGE_TABLE).map(([type, [number]]) => [number, type as PackedMessage['type']]),
);

/**
 * @param open opens a frame
 * @throws MalformedMessage for whatever is no sound message of this protocol
 */
export function decodeMessage(
  bytes: Uint8Array,
  open = (frame: Uint8Array): Frame => Frame.open(frame),
): Message {
  if (bytes.length > MAX_MESSAGE_BYTES) throw new MalformedMessage('too large');
  if (bytes[0] === FRAME_KIND) {
    const hops = bytes[HOPS_OFFSET] ?? 0;
    if (hops > MAX_HOPS) throw new MalformedMessage('a push of too many hops');
    return decodePush(bytes, hops, open);
  }
  const reader = unpackList(bytes);
  const number = uint.read(reader);
  const type = TYPES.get(number);
  if (type === undefined) throw new MalformedMessage(`unknown message type ${number}`);
  return { type, ...MESSAGE_TABLE[type][1].read(reader) } as Message;
}
