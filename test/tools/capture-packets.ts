import { jest } from '@jest/globals';
import { ClientDecoder, ClientEncoder } from '../../src/server/socketio/codec.ts';

/** Each event is its name, followed by its arguments. */
interface CapturedPackets {
  readonly sent: unknown[][];
  readonly received: unknown[][];
}

/** Returns the events that clients send to the peers of this process during `action`, and receive from them. */
export async function capturePackets(action: () => Promise<unknown>): Promise<CapturedPackets> {
  const decode = jest.spyOn(ClientDecoder.prototype, 'add');
  const encode = jest.spyOn(ClientEncoder.prototype, 'encode');
  try {
    await action();
    const encoded = encode.mock.results.flatMap(({ value }) => value);
    return { sent: parseEvents(decode.mock.calls.flat()), received: parseEvents(encoded) };
  } finally {
    decode.mockRestore();
    encode.mockRestore();
  }
}

function parseEvents(frames: readonly unknown[]): unknown[][] {
  // The types 2 and 5 are an event without and with attachments.
  const events = frames.filter((frame) => typeof frame === 'string').filter((frame) => /^[25]/.test(frame));
  return events.map((frame) => JSON.parse(frame.slice(frame.indexOf('['))) as unknown[]);
}
