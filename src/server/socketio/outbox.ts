import type { Socket } from 'socket.io';

interface OutgoingPacket {
  readonly data?: string | Uint8Array;
}

/**
 * How much waits to be sent to one client. Engine.IO hands its buffer to the transport as one batch, and the next
 * only after that has left; so what waits is the buffer, and the batch while the transport is not writable.
 */
export class Outbox {
  readonly #connection: Socket['conn'];
  #buffered = 0;
  #leaving = 0;

  constructor(connection: Socket['conn'], all: Outboxes) {
    this.#connection = connection;
    connection.on('packetCreate', (packet: OutgoingPacket) => {
      const bytes = packet.data?.length ?? 0;
      this.#buffered += bytes;
      all.written(bytes);
    });
    connection.on('flush', () => {
      this.#leaving = this.#buffered;
      this.#buffered = 0;
    });
    all.add(this);
    connection.once('close', () => all.remove(this));
  }

  /** In characters, about bytes. */
  get size(): number {
    return this.#buffered + (this.#connection.transport.writable ? 0 : this.#leaving);
  }

  /** Ends the connection, and lets go of what waits there: an orderly end would wait for who does not read. */
  terminate(): void {
    const { socket } = this.#connection.transport as { socket?: { terminate?: () => void } };
    this.#connection.close(true);
    socket?.terminate?.();
  }
}

/** What waits for all clients together. When that is too much, those for whom most waits are cut off: they read nothing. */
export class Outboxes {
  readonly #open = new Set<Outbox>();
  readonly #maxBytes: number;
  readonly #onTerminate: (bytes: number) => void;
  /** Since all were looked at. */
  #written = 0;

  constructor(max: number, onTerminate: (bytes: number) => void) {
    this.#maxBytes = max;
    this.#onTerminate = onTerminate;
  }

  /** What waits for all clients together, in bytes. */
  get size(): number {
    return [...this.#open].reduce((sum, { size }) => sum + size, 0);
  }

  add(outbox: Outbox): void {
    this.#open.add(outbox);
  }

  remove(outbox: Outbox): void {
    this.#open.delete(outbox);
  }

  written(bytes: number): void {
    this.#written += bytes;
    if (this.#written < this.#maxBytes / 16) return;
    this.#written = 0;
    const sizes = [...this.#open].map((outbox) => ({ outbox, size: outbox.size }));
    let all = sizes.reduce((sum, { size }) => sum + size, 0);
    for (const { outbox, size } of sizes.sort((a, b) => b.size - a.size)) {
      if (all <= this.#maxBytes) return;
      all -= size;
      outbox.terminate();
      this.#onTerminate(size);
    }
  }
}
