import { connect, type Socket } from 'node:net';
import { coalesceWrites, type PendingCall } from '../scenarios/leader/system-under-test.ts';

/** HTTP/2 constants (RFC 9113). */
const PREFACE = 'PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n';
const DATA = 0;
const HEADERS = 1;
const RST_STREAM = 3;
const SETTINGS = 4;
const PING = 6;
const GOAWAY = 7;
const WINDOW_UPDATE = 8;
const END_STREAM = 1;
const ACK = 1;
const END_HEADERS = 4;
const FRAME_HEADER_BYTES = 9;
const LENGTH_BYTES = 3;
const TYPE_OFFSET = 3;
const FLAGS_OFFSET = 4;
const STREAM_OFFSET = 5;
/** A flow-control window of almost 2 GiB, as a big-endian integer. */
const WIDE_WINDOW = Buffer.from([0x7f, 0, 0, 0]);
/** The SETTINGS_INITIAL_WINDOW_SIZE parameter, so that a response stream never fills its window. */
const WIDE_STREAM_WINDOWS = Buffer.concat([Buffer.from([0, 4]), WIDE_WINDOW]);
/** HPACK constants (RFC 7541). */
const INDEXED = 0x80;
const TO_BE_INDEXED = 0x40;
const FIRST_INDEX = 62;
/** The prefix of each gRPC message: a compression flag and the length. */
const PREFIX_BYTES = 5;

/**
 * A minimal gRPC client for requests of up to 16 KiB, which is one frame, and less than 2 GiB of responses. It
 * takes the encoded messages of `protobuf.ts`, and tracks no flow-control window. It encodes frames by
 * hand, because `node:http2` creates a stream object per call, which would take CPU time away from the server
 * under test.
 */
export class GrpcClient {
  readonly #socket: Socket;
  readonly #waiting = new Map<number, PendingCall & { answer?: Buffer }>();
  #stream = -1;
  #unparsed: Buffer = Buffer.alloc(0);
  readonly #streams = new Map<number, (bytes: Buffer) => void>();
  /** The header fields in the server's HPACK table, newest first. They are too few to be evicted. */
  readonly #indexedFields: string[] = [];
  /** The request headers of each method, encoded as indexes into that table. */
  readonly #cachedHeaders = new Map<string, Buffer>();

  constructor(port: number) {
    this.#socket = connect({ port, host: '127.0.0.1', noDelay: true })
      .on('data', (bytes: Buffer) => this.#read(bytes))
      .on('error', (error) => this.#fail(error))
      .on('close', () => this.#fail(new Error('connection closed')));
    this.#socket.write(PREFACE);
    this.#send(SETTINGS, 0, 0, WIDE_STREAM_WINDOWS);
    this.#send(WINDOW_UPDATE, 0, 0, WIDE_WINDOW);
  }

  call(path: string, message: string): Promise<Buffer> {
    const stream = this.#request(path, message, END_STREAM);
    return new Promise((resolve, reject) => this.#waiting.set(stream, { resolve, reject }));
  }

  /** Sends one message on a bidirectional stream, and passes each response message to `listener`. */
  subscribe(path: string, message: string, listener: (message: Buffer) => void): void {
    let rest: Buffer = Buffer.alloc(0);
    const stream = this.#request(path, message, 0);
    this.#streams.set(stream, (bytes) => {
      rest = Buffer.concat([rest, bytes]);
      while (rest.length >= PREFIX_BYTES) {
        const end = PREFIX_BYTES + rest.readUInt32BE(1);
        if (end > rest.length) break;
        listener(rest.subarray(PREFIX_BYTES, end));
        rest = rest.subarray(end);
      }
    });
  }

  close(): void {
    this.#socket.destroy();
  }

  #request(path: string, message: string, flags: number): number {
    // The streams that a client opens have odd ids.
    this.#stream += 2;
    const stream = this.#stream;
    const prefix = Buffer.allocUnsafe(PREFIX_BYTES);
    // The length fits in four bytes, so this also sets the first byte, the compression flag, to 0.
    prefix.writeUIntBE(message.length, 0, PREFIX_BYTES);
    this.#send(HEADERS, END_HEADERS, stream, this.#cachedHeaders.get(path) ?? this.#encodeHeaders(path));
    this.#send(DATA, flags, stream, prefix, Buffer.from(message, 'latin1'));
    return stream;
  }

  #encodeHeaders(path: string): Buffer {
    const fields = Object.entries({
      ':method': 'POST',
      ':scheme': 'http',
      ':path': path,
      ':authority': 'localhost',
      'content-type': 'application/grpc',
      te: 'trailers',
    });
    const tableSize = this.#indexedFields.length;
    const encodeLiteral = (text: string): number[] => [text.length, ...Buffer.from(text)];
    const bytes: number[] = [];
    for (const [name, value] of fields) {
      const field = `${name},${value}`;
      const index = this.#indexedFields.indexOf(field);
      if (index >= 0) {
        bytes.push(INDEXED + FIRST_INDEX + index);
      } else {
        // A new field is sent in full, and the server adds it to the front of its table.
        bytes.push(TO_BE_INDEXED, ...encodeLiteral(name), ...encodeLiteral(value));
        this.#indexedFields.unshift(field);
      }
    }
    const encoded = Buffer.from(bytes);
    // A new field shifts all indexes.
    if (this.#indexedFields.length > tableSize) this.#cachedHeaders.clear();
    else this.#cachedHeaders.set(path, encoded);
    return encoded;
  }

  #send(type: number, flags: number, stream: number, ...parts: Buffer[]): void {
    const frame = Buffer.concat([Buffer.allocUnsafe(FRAME_HEADER_BYTES), ...parts]);
    frame.writeUIntBE(frame.length - FRAME_HEADER_BYTES, 0, LENGTH_BYTES);
    frame[TYPE_OFFSET] = type;
    frame[FLAGS_OFFSET] = flags;
    frame.writeUInt32BE(stream, STREAM_OFFSET);
    coalesceWrites(this.#socket);
    this.#socket.write(frame);
  }

  #read(more: Buffer): void {
    let bytes = this.#unparsed.length === 0 ? more : Buffer.concat([this.#unparsed, more]);
    while (bytes.length >= FRAME_HEADER_BYTES) {
      const end = FRAME_HEADER_BYTES + bytes.readUIntBE(0, LENGTH_BYTES);
      if (end > bytes.length) break;
      this.#onFrame(
        bytes.readUInt8(TYPE_OFFSET),
        bytes.readUInt8(FLAGS_OFFSET),
        bytes.readUInt32BE(STREAM_OFFSET),
        bytes.subarray(FRAME_HEADER_BYTES, end),
      );
      bytes = bytes.subarray(end);
    }
    this.#unparsed = bytes;
  }

  #onFrame(type: number, flags: number, stream: number, payload: Buffer): void {
    const call = this.#waiting.get(stream);
    const endsStream = type === RST_STREAM || (flags & END_STREAM) !== 0;
    if (type === SETTINGS && flags !== ACK) {
      this.#send(SETTINGS, ACK, 0);
    } else if (type === PING) {
      this.#send(PING, ACK, 0, payload);
    } else if (type === GOAWAY) {
      this.close();
    } else if (call && type === DATA) {
      call.answer = call.answer ? Buffer.concat([call.answer, payload]) : payload;
    } else if (type === DATA) {
      this.#streams.get(stream)?.(payload);
    } else if (call && endsStream) {
      this.#waiting.delete(stream);
      // A response without a message means that the unary call failed, so there is no need to decode the gRPC
      // status.
      if (call.answer) call.resolve(call.answer.subarray(PREFIX_BYTES));
      else call.reject(new Error('gRPC call failed'));
    }
  }

  #fail(error: Error): void {
    for (const { reject } of this.#waiting.values()) reject(error);
  }
}
