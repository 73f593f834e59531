import { describe, expect, test } from '@jest/globals';
import { type ErrorCode, RumeurError } from '../../../src/model/base/errors.js';
import {
  type RecoveryAction,
  type RecoveryOutcome,
  DiskRecovery,
} from '../../../src/runtime/disk-recovery.js';

const error = (code: ErrorCode): RumeurError => new RumeurError(code, 'no');
const full = error('DISK_FULL');
const failed = error('DISK_FAILED');
const MIB = 2 ** 20;
const space = (freeMiB: number, totalMiB = 10_000, isWritable = true): RecoveryOutcome => ({
  kind: 'measured',
  space: { freeBytes: freeMiB * MIB, totalBytes: totalMiB * MIB, isWritable },
});

/** A recovery with a clock that waits by itself; `deeds` is what it wanted done, waits as numbers. */
class Scene {
  readonly recovery = new DiskRecovery();
  readonly deeds: (string | number)[] = [];
  now = 0;

  fail(why: RumeurError): this {
    this.#note(this.recovery.failed(why, this.now, 1_000_000 + this.now));
    return this;
  }

  /** Lets each deed end as given; waits end by themselves. */
  end(...outcomes: readonly (RecoveryOutcome | RumeurError | 'closed' | 'opened' | 'begun')[]): this {
    for (const outcome of outcomes) {
      this.#note(this.recovery.next(asOutcome(outcome), this.now));
    }
    return this;
  }

  #note(action: RecoveryAction | undefined): void {
    for (let next = action; next; next = this.recovery.next({ kind: 'waited' }, this.now)) {
      this.deeds.push(next.kind === 'wait' ? next.ms : next.kind);
      if (next.kind !== 'wait') return;
      this.now += next.ms;
    }
    this.deeds.push('open for writes');
  }

  take(): (string | number)[] {
    return this.deeds.splice(0);
  }
}

const asOutcome = (
  outcome: RecoveryOutcome | RumeurError | 'closed' | 'opened' | 'begun',
): RecoveryOutcome => {
  if (outcome instanceof RumeurError) return { kind: 'failed', error: outcome };
  return typeof outcome === 'string' ? { kind: outcome } : outcome;
};

describe('a store that failed', () => {
  test('is given up and opened anew, never written again on the same handle', () => {
    const scene = new Scene().fail(failed).end('closed', 'opened', space(1), 'begun');
    expect(scene.take()).toEqual(['close', 'open', 'measure', 'begin', 'open for writes']);
    expect(scene.recovery.error).toBeUndefined();
  });

  test('and does not let go of its files: why it failed goes on to be told', () => {
    const scene = new Scene().fail(failed).end('closed', error('IN_USE'), error('IN_USE'));
    expect(scene.recovery.error).toBe(failed);
    expect(scene.take()).toEqual(['close', 'open', 1000, 'open', 2000, 'open']);
  });

  test('is given up again when it cannot be written: reads go on from a third handle', () => {
    const scene = new Scene().fail(failed).end('closed', 'opened', space(1), failed);
    scene.end('closed', 'opened', space(1), 'begun');
    expect(scene.take()).toEqual([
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

  test('that cannot even be opened is tried after 1, 2, 4 seconds and so on, at least each minute', () => {
    const scene = new Scene().fail(failed).end('closed');
    scene.take();
    for (let i = 0; i < 8; i++) scene.end(failed);
    expect(scene.take().filter((action) => action !== 'open')).toEqual([
      1000, 2000, 4000, 8000, 16_000, 32_000, 60_000, 60_000,
    ]);
    scene.end('opened', space(1));
    expect(scene.take()).toEqual([60_000, 'measure', 'begin']);
  });

  test('again soon after it began is not opened again and again', () => {
    const scene = new Scene();
    const cycle = (): (string | number)[] =>
      scene.fail(failed).end('closed', 'opened', space(1), 'begun').take();
    expect(cycle()).not.toContain(1000);
    expect(cycle()).toContain(1000);
    expect(cycle()).toContain(2000);
    scene.now += 60_000;
    expect(cycle()).toEqual(['close', 'open', 'measure', 'begin', 'open for writes']);
  });

  test('on a file system that has become read-only is written when that is over, and read until then', () => {
    const isReadOnly = space(100, 10_000, false);
    const scene = new Scene()
      .fail(failed)
      .end('closed', 'opened', isReadOnly, isReadOnly, space(100), 'begun');
    const waits = [1000, 'measure', 1000, 'measure'];
    expect(scene.take()).toEqual(['close', 'open', 'measure', ...waits, 'begin', 'open for writes']);
  });

  test('says why and since when', () => {
    const scene = new Scene();
    scene.now = 5;
    scene.fail(failed);
    expect([scene.recovery.error, scene.recovery.since]).toEqual([failed, 1_000_005]);
    scene.end('closed', full);
    expect(scene.recovery.error).toBe(full);
  });
});

describe('a full disk', () => {
  test('is written again as soon as it has room, and is asked each second', () => {
    const scene = new Scene().fail(full).end('closed', 'opened', space(1), space(63), space(64), 'begun');
    expect(scene.take()).toEqual([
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

  test('that is small needs a twentieth of itself', () => {
    const scene = new Scene().fail(full).end('closed', 'opened', space(0.3, 8), space(0.5, 8));
    expect(scene.take().at(-1)).toBe('begin');
  });

  test('that says that it has room and yet takes nothing, as with a quota, is tried at least each half minute', () => {
    const scene = new Scene().fail(full).end('closed', 'opened', space(100));
    scene.take();
    for (let i = 0; i < 7; i++) scene.end(full, 'closed', 'opened', space(100));
    expect(scene.take().filter((action) => typeof action === 'number')).toEqual([
      1000, 2000, 4000, 8000, 16_000, 30_000, 30_000,
    ]);
  });

  test('that cannot be measured is tried', () => {
    const scene = new Scene().fail(full).end('closed', 'opened', { kind: 'measured', space: undefined });
    expect(scene.take().at(-1)).toBe('begin');
  });
});
