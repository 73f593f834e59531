/** The compliance suite of sinks. The test file of each sink calls `describeSink` with a harness. */
import { describe, test } from '@jest/globals';
import type { Json } from '../../../src/contract/types/options.js';

/** An empty place in the target, such as a table or a stream, that only one test uses. */
export interface SinkTestTarget {
  /** The `to` field of a connector definition. */
  readonly to: object;
  /**
   * Reads the target without the sink. Returns the JSON value of each key, under `<bucket>:<key>`. For an
   * append-only target, it returns the state that a consumer derives from the messages.
   */
  read(): Promise<Map<string, unknown>>;
  /** The same target with a wrong credential that contains `WRONG_SECRET`. */
  readonly toWithWrongSecret?: object;
  /** A value of less than 1 MiB that this target rejects. */
  readonly rejectedValue?: Json;
}

/** Adapts a target to the suite. The test file starts and stops the server. */
export interface SinkHarness {
  createTarget(): Promise<SinkTestTarget>;
  /** Whether the sink commits records, checkpoint and fence together. */
  readonly storesCheckpoint: boolean;
  /** Whether the sink has `scan` and `compare`. */
  readonly canScan: boolean;
  /** Makes the target unavailable, runs `during`, and makes it available again with its data. */
  interrupt(during: () => Promise<void>): Promise<void>;
}

export const WRONG_SECRET = 'wr0ngs3cr3t0';

export function describeSink(name: string, harness: SinkHarness): void {
  describe(`the ${name} sink`, () => {
    test('creates a target', async () => void (await harness.createTarget()));
  });
}
