import { type Field, uint, MalformedMessage } from './codec/fields.ts';
import { pack, unpackList } from './codec/msgpack.ts';
import { Frame } from './frame/frame.ts';
import { FRAME_KIND, HOPS_OFFSET } from './frame/layout.ts';
import { MAX_HOPS, MAX_MESSAGE_BYTES, PROTOCOL_MAX, PROTOCOL_MIN } from './limits.ts';
import { type PeerMessage, type PackedMessage, MESSAGE_TABLE, protocolRange } from './messages.ts';
import { decodePush, encodePush, listFrames } from './push-message-codec.ts';

/**
 * Encodes a message as a MessagePack array: the type number, then the fields. See docs/internals/protocol.md.
 */
export function encodeMessage(message: PeerMessage): Uint8Array {
  if (message.type === 'push') return encodePush(listFrames(message), message.hops);
  const [number, fields] = MESSAGE_TABLE[message.type];
  return pack(fields as Field<PackedMessage>, message, number);
}

const TYPES_BY_NUMBER = new Map<number, PackedMessage['type']>();
for (const [type, row] of Object.entries(MESSAGE_TABLE)) {
  const [number] = row;
  TYPES_BY_NUMBER.set(number, type as PackedMessage['type']);
}

/**
 * @param open parses one frame
 * @throws MalformedMessage if the bytes are not a valid message
 */
export function decodeMessage(
  bytes: Uint8Array,
  open = (frame: Uint8Array): Frame => Frame.open(frame),
): PeerMessage {
  if (bytes.length > MAX_MESSAGE_BYTES) throw new MalformedMessage('message is too large');
  if (bytes[0] === FRAME_KIND) {
    const hops = bytes[HOPS_OFFSET] ?? 0;
    if (hops > MAX_HOPS) throw new MalformedMessage('push has too many hops');
    return decodePush(bytes, hops, open);
  }
  const reader = unpackList(bytes);
  const number = uint.read(reader);
  const type = TYPES_BY_NUMBER.get(number);
  if (type === undefined) throw new MalformedMessage(`unknown message type ${number}`);
  const [, fields] = MESSAGE_TABLE[type];
  try {
    return { type, ...fields.read(reader) } as PeerMessage;
  } catch (error) {
    // A `hello` of another protocol version may have other fields. The version is then the real cause.
    if (type === 'hello' && error instanceof MalformedMessage) rejectOtherVersion(bytes, error);
    throw error;
  }
}

function rejectOtherVersion(hello: Uint8Array, cause: MalformedMessage): void {
  const reader = unpackList(hello);
  // Skip the type number.
  uint.read(reader);
  const [lowest, highest] = protocolRange.read(reader);
  if (lowest <= PROTOCOL_MAX && highest >= PROTOCOL_MIN) return;
  throw new MalformedMessage(
    `the sender supports protocol versions ${lowest} to ${highest}, but the receiver supports ${PROTOCOL_MIN} to ${PROTOCOL_MAX} (${cause.message})`,
  );
}
