import { rmSync, writeFileSync } from 'node:fs';
import { findFaketimeLibrary } from '../../tools/faketime.ts';

/**
 * Controls the wall clock of a child process through libfaketime, which reads its setting from a file on
 * every clock access. Timers are not affected.
 */
export class FakeClock {
  readonly #file: string;
  readonly #pids = new Set<number>();

  constructor(file: string) {
    this.#file = file;
    this.set('+0');
  }

  /**
   * The environment variables that load libfaketime into the child. They are used instead of the `faketime`
   * command, which would add a wrapper process.
   */
  get environment(): NodeJS.ProcessEnv {
    return {
      LD_PRELOAD: findFaketimeLibrary(),
      FAKETIME_TIMESTAMP_FILE: this.#file,
      FAKETIME_NO_CACHE: '1',
      FAKETIME_DONT_FAKE_MONOTONIC: '1',
    };
  }

  /** Sets the clock in faketime syntax: `+3600` is one hour ahead, and a date and time freezes the clock. */
  set(spec: string): void {
    writeFileSync(this.#file, `${spec}\n`);
  }

  freeze(): void {
    // faketime expects local time, but `toISOString` prints UTC.
    const now = new Date(Date.now() - new Date().getTimezoneOffset() * 60_000);
    this.set(now.toISOString().slice(0, 19).replace('T', ' '));
  }

  /**
   * Registers a process that uses this clock. A killed process leaves shared memory behind, which `close`
   * removes.
   */
  watch(pid: number | undefined): void {
    if (pid !== undefined) this.#pids.add(pid);
  }

  close(): void {
    for (const pid of this.#pids) {
      for (const name of [`faketime_shm_${pid}`, `sem.faketime_sem_${pid}`]) {
        rmSync(`/dev/shm/${name}`, { force: true });
      }
    }
  }
}
