import type { OperationSpec } from '../../contract/operation.ts';
import type { ClientInfo } from '../../contract/schemas/clients.ts';
import { SECOND_MS } from '../../model/base/time-units.ts';

export type ClientSource = Pick<ClientInfo, 'token' | 'address' | 'port' | 'transport'>;

/** The counters of one connection, or of a group. Counting reads no clock. Times are monotonic milliseconds. */
export class ClientUsage {
  readonly source: ClientSource;
  calls = 0;
  bytesIn = 0;
  bytesOut = 0;
  /** The number of whole intervals since the last call. */
  idleIntervals = 0;
  /** Updates the bytes, for a transport that does not count them as they pass. */
  updateBytes: (() => void) | undefined;
  #startedAt: number;
  #writes = 0;
  /** The calls of the current interval, and of the one before it. */
  #currentCalls = 0;
  #previousCalls = 0;
  #lastOperation: string | null = null;

  constructor(source: ClientSource, now: number) {
    this.source = source;
    this.#startedAt = now;
  }

  countCall({ name, access }: Pick<OperationSpec, 'name' | 'access'>): void {
    this.calls++;
    this.#currentCalls++;
    if (access === 'write') this.#writes++;
    this.#lastOperation = name;
  }

  endInterval(): void {
    this.idleIntervals = this.#currentCalls > 0 ? 0 : this.idleIntervals + 1;
    this.#previousCalls = this.#currentCalls;
    this.#currentCalls = 0;
  }

  /** Adds the counters of a closed connection to this group. */
  add(closed: ClientUsage): void {
    this.calls += closed.calls;
    this.bytesIn += closed.bytesIn;
    this.bytesOut += closed.bytesOut;
    this.idleIntervals = 0;
    this.#startedAt = Math.min(this.#startedAt, closed.#startedAt);
    this.#writes += closed.#writes;
    this.#currentCalls += closed.#currentCalls;
    this.#previousCalls += closed.#previousCalls;
    this.#lastOperation = closed.#lastOperation ?? this.#lastOperation;
  }

  /** @param previousStart when the previous interval started */
  describe(now: number, previousStart: number, isGroup: boolean): ClientInfo {
    this.updateBytes?.();
    const measuredMs = now - Math.max(previousStart, this.#startedAt);
    // The first call of a new client must not look like a high rate.
    const seconds = Math.max(1, measuredMs / SECOND_MS);
    const rate = (this.#previousCalls + this.#currentCalls) / seconds;
    return {
      ...this.source,
      isGroup,
      ageMs: Math.round(now - this.#startedAt),
      calls: this.calls,
      writes: this.#writes,
      callsPerSecond: Math.round(10 * rate) / 10,
      bytesIn: this.bytesIn,
      bytesOut: this.bytesOut,
      lastOperation: this.#lastOperation,
    };
  }
}
