import { describe, expect, test } from '@jest/globals';
import { type ErrorCode, RumeurError } from '../../../src/model/base/errors.ts';
import {
  type RecoveryAction,
  type RecoveryOutcome,
  DiskRecovery,
} from '../../../src/runtime/disk-recovery.ts';

const error = (code: ErrorCode): RumeurError => new RumeurError(code, 'no');
const full = error('DISK_FULL');
const failed = error('DISK_FAILED');
const MIB = 2 ** 20;
const space = (freeMiB: number, { totalMiB = 10_000, isWritable = true } = {}): RecoveryOutcome => ({
  kind: 'measured',
  space: { freeBytes: freeMiB * MIB, totalBytes: totalMiB * MIB, isWritable },
});

/**
 * Drives a `DiskRecovery` with a fake clock, and records the actions that it requests in `actions`. A wait is
 * recorded as its duration.
 */
class RecoveryDriver {
  readonly recovery = new DiskRecovery();
  readonly actions: (string | number)[] = [];
  now = 0;

  fail(cause: RumeurError): this {
    this.#record(this.recovery.failed(cause, this.now, 1_000_000 + this.now));
    return this;
  }

  /**
   * Completes the requested actions with the given outcomes. A wait action needs no outcome, because it
   * completes automatically.
   */
  end(...outcomes: readonly (RecoveryOutcome | RumeurError | 'closed' | 'opened' | 'begun')[]): this {
    for (const outcome of outcomes) {
      this.#record(this.recovery.next(toOutcome(outcome), this.now));
    }
    return this;
  }

  #record(action: RecoveryAction | undefined): void {
    let next = action;
    while (next?.kind === 'wait') {
      this.actions.push(next.ms);
      this.now += next.ms;
      next = this.recovery.next({ kind: 'waited' }, this.now);
    }
    this.actions.push(next?.kind ?? 'open for writes');
  }

  take(): (string | number)[] {
    return this.actions.splice(0);
  }
}

const toOutcome = (
  outcome: RecoveryOutcome | RumeurError | 'closed' | 'opened' | 'begun',
): RecoveryOutcome => {
  if (outcome instanceof RumeurError) return { kind: 'failed', error: outcome };
  return typeof outcome === 'string' ? { kind: outcome } : outcome;
};

describe('recovery of a failed store', () => {
  test('closes and reopens the store instead of writing to the same handle', () => {
    const driver = new RecoveryDriver().fail(failed).end('closed', 'opened', space(1), 'begun');
    expect(driver.take()).toEqual(['close', 'open', 'measure', 'begin', 'open for writes']);
    expect(driver.recovery.error).toBeUndefined();
  });

  test('keeps reporting the original error while the old handle still holds the files', () => {
    const driver = new RecoveryDriver().fail(failed).end('closed', error('IN_USE'), error('IN_USE'));
    expect(driver.recovery.error).toBe(failed);
    expect(driver.take()).toEqual(['close', 'open', 1000, 'open', 2000, 'open']);
  });

  test('reopens the store for reading when resuming writes fails', () => {
    const driver = new RecoveryDriver().fail(failed).end('closed', 'opened', space(1), failed);
    driver.end('closed', 'opened', space(1), 'begun');
    expect(driver.take()).toEqual([
      'close',
      'open',
      'measure',
      'begin',
      'close',
      'open',
      1000,
      'measure',
      'begin',
      'open for writes',
    ]);
  });

  test('retries a failed open after 1, 2, 4 seconds and so on, up to one minute', () => {
    const driver = new RecoveryDriver().fail(failed).end('closed');
    driver.take();
    for (let i = 0; i < 8; i++) driver.end(failed);
    expect(driver.take().filter((action) => action !== 'open')).toEqual([
      1000, 2000, 4000, 8000, 16_000, 32_000, 60_000, 60_000,
    ]);
    driver.end('opened', space(1));
    expect(driver.take()).toEqual([60_000, 'measure', 'begin']);
  });

  test('backs off if the store fails again soon after recovering', () => {
    const driver = new RecoveryDriver();
    const cycle = (): (string | number)[] =>
      driver.fail(failed).end('closed', 'opened', space(1), 'begun').take();
    expect(cycle()).not.toContain(1000);
    expect(cycle()).toContain(1000);
    expect(cycle()).toContain(2000);
    driver.now += 60_000;
    expect(cycle()).toEqual(['close', 'open', 'measure', 'begin', 'open for writes']);
  });

  test('waits for a read-only file system to become writable', () => {
    const readOnly = space(100, { isWritable: false });
    const driver = new RecoveryDriver()
      .fail(failed)
      .end('closed', 'opened', readOnly, readOnly, space(100), 'begun');
    const waits = [1000, 'measure', 1000, 'measure'];
    expect(driver.take()).toEqual(['close', 'open', 'measure', ...waits, 'begin', 'open for writes']);
  });

  test('reports the error and when it began', () => {
    const driver = new RecoveryDriver();
    driver.now = 5;
    driver.fail(failed);
    expect(driver.recovery.error).toEqual(failed);
    expect(driver.recovery.since).toBe(1_000_005);
    driver.end('closed', full);
    expect(driver.recovery.error).toBe(full);
  });
});

describe('recovery from a full disk', () => {
  test('checks the free space every second, and resumes writes once there is enough', () => {
    const driver = new RecoveryDriver()
      .fail(full)
      .end('closed', 'opened', space(1), space(63), space(64), 'begun');
    expect(driver.take()).toEqual([
      'close',
      'open',
      'measure',
      1000,
      'measure',
      1000,
      'measure',
      'begin',
      'open for writes',
    ]);
  });

  test('requires 5% of free space on a small disk', () => {
    const driver = new RecoveryDriver()
      .fail(full)
      .end('closed', 'opened', space(0.3, { totalMiB: 8 }), space(0.5, { totalMiB: 8 }));
    expect(driver.take().at(-1)).toBe('begin');
  });

  test('retries at least every 30 seconds if writes fail despite free space, as with a quota', () => {
    const driver = new RecoveryDriver().fail(full).end('closed', 'opened', space(100));
    driver.take();
    for (let i = 0; i < 7; i++) driver.end(full, 'closed', 'opened', space(100));
    expect(driver.take().filter((action) => typeof action === 'number')).toEqual([
      1000, 2000, 4000, 8000, 16_000, 30_000, 30_000,
    ]);
  });

  test('tries to resume writes if the free space is unknown', () => {
    const driver = new RecoveryDriver()
      .fail(full)
      .end('closed', 'opened', { kind: 'measured', space: undefined });
    expect(driver.take().at(-1)).toBe('begin');
  });
});
