import { type Field, uint } from './codec/fields.js';
import { pack } from './codec/pack.js';
import { unpackList } from './codec/unpack.js';
import { Frame } from './frame/frame.js';
import { FRAME_KIND, HOPS_AT } from './frame/layout.js';
import { MAX_HOPS, MAX_MESSAGE_BYTES } from './limits.js';
import { MalformedMessage } from './malformed.js';
import { type Message, type Packed, TABLE } from './messages.js';
import { decodePush, encodePush, listFrames } from './push.js';

/** A message is one MessagePack array: its type's number, then its fields in order. See docs/PROTOCOL.md. */
export function encodeMessage(message: Message): Uint8Array {
  if (message.type === 'push') return encodePush(listFrames(message), message.hops);
  const [number, fields] = TABLE[message.type];
  return pack(fields as Field<Packed>, message, number);
}

const TYPES = new Map(Object.entries(TABLE).map(([type, [number]]) => [number, type as Packed['type']]));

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
    const hops = bytes[HOPS_AT] ?? 0;
    if (hops > MAX_HOPS) throw new MalformedMessage('a push of too many hops');
    return decodePush(bytes, hops, open);
  }
  const places = unpackList(bytes);
  const number = uint.read(places);
  const type = TYPES.get(number);
  if (type === undefined) throw new MalformedMessage(`unknown message type ${number}`);
  return { type, ...TABLE[type][1].read(places) } as Message;
}
