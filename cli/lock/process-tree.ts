import { setTimeout as sleep } from 'node:timers/promises';
import { environmentContains, listProcesses, type ProcessInfo } from './process-table.js';

/** Longest time between SIGTERM and SIGKILL, in milliseconds. */
export const MAX_GRACE_MS = 2_000;
/** How long `terminate` waits for processes to disappear after SIGKILL. */
const MAX_KILL_WAIT_MS = 1_000;
const EXIT_POLL_MS = 20;
const MIN_SCAN_INTERVAL_MS = 250;
/** Background scans pause for this multiple of their own duration, so they use about 1% of a core. */
const SCAN_PAUSE_FACTOR = 100;

/**
 * Tracks a program and its descendants, and terminates them.
 *
 * Node.js offers neither cgroups nor subreapers, so the tree is read from the process table. A process is a
 * member if its parent is a member, if it is in the program's own process group, if it has inherited the
 * marker in its environment (Linux), or if an earlier scan found it. Call `track` once the program has
 * started.
 */
export class ProcessTree {
  readonly #marker: string;
  /** Start time by process id. */
  #members = new Map<number, string>();
  #root: number | undefined;
  #timer: NodeJS.Timeout | undefined;

  /** @param marker a unique text in the environment of the program */
  constructor(marker: string) {
    this.#marker = marker;
  }

  /** Scans in the background, to find descendants before their parents exit. */
  track(root: number): void {
    this.#root = root;
    const found = listProcesses()?.find(({ pid }) => pid === root);
    if (found) this.#members.set(root, found.startedAt);
    const scanLater = (pauseMs: number): void => {
      this.#timer = setTimeout(() => {
        const began = performance.now();
        this.#scan(false);
        scanLater(Math.max(MIN_SCAN_INTERVAL_MS, SCAN_PAUSE_FACTOR * (performance.now() - began)));
      }, pauseMs).unref();
    };
    scanLater(MIN_SCAN_INTERVAL_MS);
  }

  /**
   * Sends SIGTERM to all members, and SIGKILL to those that still run after the grace period.
   * @param remainingMs returns the time left on the lock; the grace period ends early when that reaches 0
   * @returns how many processes were running, and the ids of those that survived SIGKILL
   */
  async terminate(remainingMs: () => number): Promise<{ found: number; survivors: number[] }> {
    clearTimeout(this.#timer);
    let running = this.#scan(true);
    const found = running.length;
    const graceEnd = performance.now() + MAX_GRACE_MS;
    const graceLeft = (): number => Math.min(graceEnd - performance.now(), remainingMs());
    if (graceLeft() > 0) for (const pid of running) sendSignal(pid, 'SIGTERM');
    while (running.length > 0 && graceLeft() > 0) {
      await sleep(Math.min(EXIT_POLL_MS, graceLeft()));
      if (graceLeft() > 0) running = this.#scan(true);
    }
    // A member can fork between a scan and the signal, so this repeats until a scan finds nothing.
    const killEnd = performance.now() + MAX_KILL_WAIT_MS;
    for (let round = 0; running.length > 0 && performance.now() < killEnd; round++) {
      if (round > 1) await sleep(EXIT_POLL_MS);
      for (const pid of running) sendSignal(pid, 'SIGKILL');
      running = this.#scan(true);
    }
    return { found, survivors: running };
  }

  /** Returns the ids of the running members. */
  #scan(readEnvironments: boolean): number[] {
    const all = listProcesses();
    if (!all) return this.#root !== undefined && sendSignal(this.#root, 0) ? [this.#root] : [];
    const isMember = ({ pid, group, startedAt }: ProcessInfo): boolean =>
      this.#members.get(pid) === startedAt ||
      group === this.#root ||
      (readEnvironments && environmentContains(pid, this.#marker));
    const members = new Map(all.filter(isMember).map(({ pid, startedAt }) => [pid, startedAt]));
    // The iteration also visits the entries that it adds.
    for (const member of members.keys())
      for (const { pid, parent, startedAt } of all) if (parent === member) members.set(pid, startedAt);
    this.#members = members;
    return [...members.keys()];
  }
}

/** Returns false if the process has exited or belongs to another user. A negative id names a group. */
export function sendSignal(pid: number, signal: NodeJS.Signals | 0): boolean {
  try {
    return process.kill(pid, signal);
  } catch {
    return false;
  }
}
