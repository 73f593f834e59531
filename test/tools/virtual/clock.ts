import { AsyncLocalStorage, AsyncResource } from 'node:async_hooks';
import TinyQueue from 'tinyqueue';

// All durations are binary fractions, so that their sums are exact.
/** A task takes about as long as on a real CPU. Otherwise a loop of calls would keep a timer from ever firing. */
const TASK_MS = 2 ** -4;
/** Code that keeps reading the clock takes time, so that a busy wait and a time slice end. */
const READ_MS = 2 ** -10;
/** The first result of `performance.now()`. It is later than any real one that a test has read before. */
const START_MS = 2 ** 24;
const FREE_READS_PER_TASK = 100;

/** Work that Node.js has started by itself on the real event loop, and that ends without a timer. */
const REAL_WORK = new Set(['Immediate', 'FSReqPromise', 'CloseReq']);

const { setImmediate: setRealImmediate } = globalThis;

/** The owner of the code that is running. The code of Jest has none. */
export const currentOwner = new AsyncLocalStorage<Owner>();

/** Owns tasks, sockets and files, as a process does. */
export class Owner {
  state: 'running' | 'stopped' | 'exited' = 'running';
  /** The tasks that became due while it was stopped. */
  readonly overdue: Task[] = [];
  /** The functions that close its sockets and files. */
  readonly closers = new Set<() => void>();
  /** The descriptors that it has opened synchronously. */
  readonly files = new Set<number>();
  readonly cwd: string | undefined;

  constructor(cwd?: string) {
    this.cwd = cwd;
  }
}

/** The asynchronous context and the process in which a callback runs. By default, they are those of its creator. */
export class Scope extends AsyncResource {
  readonly owner = currentOwner.getStore();

  constructor() {
    super('VirtualScope');
  }
}

/** The scope of the tests, and of the network. It never stops. */
export const ROOT = currentOwner.run(new Owner(), () => new Scope());

export interface Task {
  readonly at: number;
  readonly order: number;
  readonly scope: Scope;
  /** Set it to `undefined` to cancel the task. */
  run: (() => void) | undefined;
}

/**
 * The event loop of virtual time. It runs one task in each turn of the real event loop, so that all promises
 * settle between two tasks. The time jumps to that of the next task.
 */
export class Clock {
  static isInUse = false;
  #now = START_MS;
  /** The time that code has taken by reading the clock. */
  activeMs = 0;
  readonly #tasks = new TinyQueue<Task>([], (a, b) => a.at - b.at || a.order - b.order);
  #scheduled = 0;
  #reads = 0;
  #isAwake = false;
  #isHeld = false;
  #isStopped = false;
  /** The working directory to return to, while a process has its own. */
  #homeDirectory: string | undefined;

  get now(): number {
    return this.#now;
  }

  /** Returns the time to the code under test. */
  read(): number {
    if (++this.#reads > FREE_READS_PER_TASK) {
      this.#now += READ_MS;
      this.activeMs += READ_MS;
    }
    return this.#now;
  }

  schedule(delayMs: number, run: () => void, scope = new Scope()): Task {
    const task = { at: this.#now + delayMs, order: this.#scheduled++, scope, run };
    // `fetch` keeps one timer for the whole process, and refreshes it after this clock has stopped.
    if (!this.#isStopped) this.#tasks.push(task);
    this.#wake();
    return task;
  }

  /** Starts real asynchronous work as a task. No other task runs until the work calls `release`. */
  hold(start: (release: () => void) => void): void {
    const release = (): void => {
      this.#isHeld = false;
      this.#wake();
    };
    this.schedule(0, () => {
      this.#isHeld = true;
      start(release);
    });
  }

  /** Like {@link hold}, for work that returns a promise. */
  holdUntil<T>(start: () => T | Promise<T>): Promise<T> {
    return new Promise((resolve, reject) => {
      this.hold((release) => void Promise.try(start).then(resolve, reject).finally(release));
    });
  }

  /** Lets a stopped process continue, with its overdue tasks. */
  resume(owner: Owner): void {
    if (owner.state !== 'stopped') return;
    owner.state = 'running';
    for (const task of owner.overdue.splice(0)) this.#tasks.push(task);
    this.#wake();
  }

  stop(): void {
    this.#isStopped = true;
    while (this.#tasks.pop());
  }

  #wake(): void {
    if (this.#isAwake) return;
    this.#isAwake = true;
    setRealImmediate(this.#step);
  }

  readonly #step = (): void => {
    this.#isAwake = false;
    if (this.#isHeld || this.#isStopped || this.#tasks.length === 0) return;
    const mustWait = process.getActiveResourcesInfo().some((kind) => REAL_WORK.has(kind));
    this.#wake();
    const task = mustWait ? undefined : this.#takeNext();
    if (!task?.run) return;
    // A task without an owner comes from outside the test, at a real moment that a seed cannot repeat.
    const costMs = task.scope.owner ? TASK_MS : 0;
    this.#now = Math.max(this.#now + costMs, task.at);
    this.#reads = 0;
    this.#changeDirectory(task.scope.owner?.cwd);
    task.scope.runInAsyncScope(task.run);
  };

  #changeDirectory(cwd: string | undefined): void {
    if (this.#homeDirectory !== undefined) process.chdir(this.#homeDirectory);
    this.#homeDirectory = cwd === undefined ? undefined : process.cwd();
    if (cwd !== undefined) process.chdir(cwd);
  }

  #takeNext(): Task | undefined {
    for (let task = this.#tasks.pop(); task; task = this.#tasks.pop()) {
      if (!task.run) continue;
      const { owner } = task.scope;
      if (!owner || owner.state === 'running') return task;
      if (owner.state === 'stopped') owner.overdue.push(task);
    }
    return undefined;
  }
}
