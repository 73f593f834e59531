import { setTimeout as sleep } from 'node:timers/promises';
import { environmentContains, listProcesses, type ProcessInfo } from './process-table.ts';

/** Longest time between SIGTERM and SIGKILL, in milliseconds. */
export const MAX_GRACE_MS = 2_000;
/** How long `terminate` waits for processes to disappear after SIGKILL. */
const MAX_KILL_WAIT_MS = 1_000;
const EXIT_POLL_MS = 20;
const MIN_SCAN_INTERVAL_MS = 250;
/**
 * The pause after each background scan, as a multiple of the scan's duration. This limits scanning to about
 * 1% of a core.
 */
const SCAN_PAUSE_FACTOR = 100;

/**
 * Tracks a program and its descendants, and terminates them. Call `track` once the program has started.
 *
 * Node.js offers neither cgroups nor subreapers, so descendants are found by scanning the process table. A
 * process belongs to the tree if any of these is true:
 * - its parent belongs to the tree;
 * - it is in the program's process group;
 * - its environment contains the marker (Linux only);
 * - an earlier scan found it.
 */
export class ProcessTree {
  readonly #marker: string;
  /** The processes in the tree, as a map from process id to start time. */
  #processes = new Map<number, string>();
  #root: number | undefined;
  #timer: NodeJS.Timeout | undefined;

  /**
   * @param marker a unique string in the program's environment. The program's descendants inherit this
   *   string.
   */
  constructor(marker: string) {
    this.#marker = marker;
  }

  /**
   * Starts periodic background scans of the process table. A scan must find a descendant while the
   * descendant's parent is still alive, because an orphaned process no longer has its original parent id.
   */
  track(root: number): void {
    this.#root = root;
    const found = listProcesses()?.find(({ pid }) => pid === root);
    if (found) this.#processes.set(root, found.startedAt);
    const scanLater = (pauseMs: number): void => {
      this.#timer = setTimeout(() => {
        const began = performance.now();
        this.#scan({ readEnvironments: false });
        const scanMs = performance.now() - began;
        scanLater(Math.max(MIN_SCAN_INTERVAL_MS, SCAN_PAUSE_FACTOR * scanMs));
      }, pauseMs).unref();
    };
    scanLater(MIN_SCAN_INTERVAL_MS);
  }

  /**
   * Sends SIGTERM to every process in the tree, then SIGKILL to those still running after the grace period.
   * @param remainingMs returns the time left on the lock; the grace period ends early if it reaches 0
   * @returns how many processes were running, and the ids of those that survived SIGKILL
   */
  async terminate(remainingMs: () => number): Promise<{ found: number; survivors: number[] }> {
    clearTimeout(this.#timer);
    let running = this.#scan();
    const found = running.length;
    const graceEnd = performance.now() + MAX_GRACE_MS;
    const graceLeft = (): number => Math.min(graceEnd - performance.now(), remainingMs());
    if (graceLeft() > 0) {
      for (const pid of running) sendSignal(pid, 'SIGTERM');
    }
    while (running.length > 0 && graceLeft() > 0) {
      await sleep(Math.min(EXIT_POLL_MS, graceLeft()));
      if (graceLeft() > 0) running = this.#scan();
    }
    // A process can fork between the scan and the signal, so repeat until a scan finds no processes.
    const killEnd = performance.now() + MAX_KILL_WAIT_MS;
    for (let round = 0; running.length > 0 && performance.now() < killEnd; round++) {
      // The first two rounds follow each other at once. Later rounds wait for slow processes to exit.
      if (round > 1) await sleep(EXIT_POLL_MS);
      for (const pid of running) sendSignal(pid, 'SIGKILL');
      running = this.#scan();
    }
    return { found, survivors: running };
  }

  /** Returns the ids of the running processes in the tree. */
  #scan({ readEnvironments = true } = {}): number[] {
    const all = listProcesses();
    if (!all) {
      if (this.#root === undefined) return [];
      // Signal 0 only tests whether the process exists.
      return sendSignal(this.#root, 0) ? [this.#root] : [];
    }
    const isInTree = ({ pid, group, startedAt }: ProcessInfo): boolean => {
      if (this.#processes.get(pid) === startedAt) return true;
      if (group === this.#root) return true;
      return readEnvironments && environmentContains(pid, this.#marker);
    };
    const processes = new Map(all.filter(isInTree).map(({ pid, startedAt }) => [pid, startedAt]));
    // Map iteration also visits entries added during the loop, so this finds descendants at every depth.
    for (const ancestor of processes.keys()) {
      for (const { pid, parent, startedAt } of all) {
        if (parent === ancestor) processes.set(pid, startedAt);
      }
    }
    this.#processes = processes;
    return [...processes.keys()];
  }
}

/**
 * Sends a signal. Returns false if the process has exited or belongs to another user. A negative `pid`
 * signals a process group.
 */
export function sendSignal(pid: number, signal: NodeJS.Signals | 0): boolean {
  try {
    return process.kill(pid, signal);
  } catch {
    return false;
  }
}
