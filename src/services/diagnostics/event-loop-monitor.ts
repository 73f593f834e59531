import { performance } from 'node:perf_hooks';
import type { PeerSummary } from '../../contract/schemas/diagnostics.ts';

const PROBE_INTERVAL_MS = 25;
/** The event loop was blocked if it has worked this long between two probes. */
const MIN_BLOCK_MS = 100;
/** An interval with this much work starts the probes. An idle peer works far less. */
const MIN_BUSY_MS = 250;
const HISTORY_MS = 30_000;
/** The finding ends this long after the last block. A busy interval starts probes for at most this long. */
const RECOVERY_MS = 10_000;
/** A start or a garbage collection blocks the loop too, but neither this often nor this long in total. */
const MIN_BLOCKED_INTERVALS = 3;
const MIN_BLOCKED_MS = 4_000;
const MIN_BLOCKED_SHARE = MIN_BLOCKED_MS / HISTORY_MS;

interface Blocks {
  blockedMs: number;
  longestMs: number;
  /** The end of the last block. */
  at: number;
}

/** The time in which the loop did not wait for events. It does not grow while an idle process is suspended. */
const readActiveMs = (): number => performance.eventLoopUtilization().active;

/**
 * Finds out whether synchronous work blocks the event loop. Unlike `monitorEventLoopDelay`, it does not wake an
 * idle process. Call `endInterval` at each metrics sample, and `stop` at the end.
 */
export class EventLoopMonitor {
  /** The past intervals that had blocks. */
  #history: Blocks[] = [];
  #current: Blocks | undefined;
  #activeAtSampleMs = readActiveMs();
  #activeAtProbeMs = 0;
  #probeUntil = 0;
  #isFirstInterval = true;
  #timer: NodeJS.Timeout | undefined;

  probeFor(ms: number): void {
    this.#probeUntil = Math.max(this.#probeUntil, performance.now() + ms);
    if (this.#timer) return;
    this.#activeAtProbeMs = readActiveMs();
    this.#timer = setInterval(() => this.#probe(), PROBE_INTERVAL_MS).unref();
  }

  #probe(): void {
    const activeMs = readActiveMs();
    const blockMs = Math.round(activeMs - this.#activeAtProbeMs);
    this.#activeAtProbeMs = activeMs;
    if (blockMs < MIN_BLOCK_MS) return;
    this.#current ??= { blockedMs: 0, longestMs: 0, at: 0 };
    this.#current.blockedMs += blockMs;
    this.#current.longestMs = Math.max(this.#current.longestMs, blockMs);
    this.#current.at = performance.now();
  }

  /** Returns the longest block of the interval in milliseconds, or 0. */
  endInterval(): number {
    const longestMs = this.#current?.longestMs ?? 0;
    this.#history = this.#listRecent();
    this.#current = undefined;
    const activeMs = readActiveMs();
    const busyMs = activeMs - this.#activeAtSampleMs;
    // A block of this length leads to a finding only if it recurs within this time.
    const recurrenceMs = Math.min(RECOVERY_MS, busyMs / MIN_BLOCKED_SHARE);
    // Every start is busy, so the first interval starts the probes only for the next one.
    const probeMs = this.#isFirstInterval ? 0 : recurrenceMs;
    this.#isFirstInterval = false;
    if (busyMs >= MIN_BUSY_MS) this.probeFor(probeMs);
    else if (performance.now() >= this.#probeUntil) this.stop();
    this.#activeAtSampleMs = activeMs;
    return longestMs;
  }

  #listRecent(): Blocks[] {
    const all = this.#current ? [...this.#history, this.#current] : this.#history;
    return all.filter(({ at }) => performance.now() - at < HISTORY_MS);
  }

  read(): PeerSummary['eventLoop'] {
    const recent = this.#listRecent();
    const last = recent.at(-1);
    if (!last) return undefined;
    const blockedMs = recent.reduce((total, blocks) => total + blocks.blockedMs, 0);
    const longestMs = Math.max(...recent.map((blocks) => blocks.longestMs));
    const isLasting = recent.length >= MIN_BLOCKED_INTERVALS && blockedMs >= MIN_BLOCKED_MS;
    return { blockedMs, longestMs, isBlocked: isLasting && performance.now() - last.at < RECOVERY_MS };
  }

  stop(): void {
    clearInterval(this.#timer);
    this.#timer = undefined;
  }
}
