import type { Socket } from 'socket.io';
import { ConditionVariable } from '../../plumbing/async/condition-variable.ts';
import { isSending, onBatchSent, onFlush, onPacketQueued, terminate } from '../../net/engine-internals.ts';

/** Adding up the backlogs visits every client, so it waits until this share of the limit has been written. */
const CHECK_AFTER_SHARE = 1 / 16;

/**
 * Measures the data that is waiting to be sent to one client. Engine.IO passes its whole buffer to the
 * transport as one batch, and waits until that batch is sent before passing the next. The backlog is
 * therefore the current buffer, plus the previous batch if the transport is still sending it.
 */
export class Outbox {
  /** Notified whenever the transport has sent a batch. */
  readonly drained = new ConditionVariable();
  readonly #connection: Socket['conn'];
  #buffered = 0;
  #sending = 0;
  /** The parts of those two sizes that are stream events. */
  #streamBuffered = 0;
  #streamSending = 0;
  #isStream = false;

  /** @param groups each limits the total backlog of a set of clients that includes this one */
  constructor(connection: Socket['conn'], groups: readonly Outboxes[]) {
    this.#connection = connection;
    onPacketQueued(connection, (bytes) => {
      this.#buffered += bytes;
      if (this.#isStream) this.#streamBuffered += bytes;
      for (const outboxes of groups) outboxes.recordWrite(bytes);
    });
    onFlush(connection, () => {
      this.#sending = this.#buffered;
      this.#buffered = 0;
      this.#streamSending = this.#streamBuffered;
      this.#streamBuffered = 0;
    });
    onBatchSent(connection, () => this.drained.notify());
    for (const outboxes of groups) outboxes.add(this);
    connection.once('close', () => {
      for (const outboxes of groups) outboxes.remove(this);
    });
  }

  /** The size in characters, which approximates bytes. */
  get size(): number {
    return isSending(this.#connection) ? this.#buffered + this.#sending : this.#buffered;
  }

  /** The part of `size` that was emitted inside `countAsStream`. */
  get streamSize(): number {
    return isSending(this.#connection) ? this.#streamBuffered + this.#streamSending : this.#streamBuffered;
  }

  countAsStream(emit: () => void): void {
    this.#isStream = true;
    try {
      emit();
    } finally {
      this.#isStream = false;
    }
  }

  terminate(): void {
    terminate(this.#connection);
  }
}

/**
 * Limits the total backlog of all clients. Above the limit, it disconnects the clients with the largest
 * backlogs.
 */
export class Outboxes {
  readonly #open = new Set<Outbox>();
  readonly #maxBytes: number;
  readonly #onTerminate: (bytes: number) => void;
  /** Bytes written since the last check. */
  #written = 0;

  constructor(max: number, onTerminate: (bytes: number) => void) {
    this.#maxBytes = max;
    this.#onTerminate = onTerminate;
  }

  /** The total backlog in bytes. */
  get size(): number {
    return [...this.#open].reduce((sum, { size }) => sum + size, 0);
  }

  add(outbox: Outbox): void {
    this.#open.add(outbox);
  }

  remove(outbox: Outbox): void {
    this.#open.delete(outbox);
  }

  recordWrite(bytes: number): void {
    this.#written += bytes;
    if (this.#written < CHECK_AFTER_SHARE * this.#maxBytes) return;
    this.#written = 0;
    const sizes = [...this.#open].map((outbox) => ({ outbox, size: outbox.size }));
    let total = sizes.reduce((sum, { size }) => sum + size, 0);
    const largestFirst = sizes.sort((a, b) => b.size - a.size);
    for (const { outbox, size } of largestFirst) {
      if (total <= this.#maxBytes) return;
      total -= size;
      outbox.terminate();
      this.#onTerminate(size);
    }
  }
}
