import { addAbortListener } from 'node:events';
import { Socket } from 'node:net';
import timers from 'node:timers';
import timerPromises from 'node:timers/promises';
import { type Clock, currentOwner, Scope, type Task } from './clock.ts';
import { type AnyFunction, findSymbol, type Patches } from './patches.ts';

const MAX_DELAY_MS = 2 ** 31 - 1;

interface WaitOptions {
  readonly signal?: AbortSignal;
}

/** The virtual `Timeout` and `Immediate`. It fires whether or not it has a ref. */
class Timer {
  readonly #clock: Clock;
  readonly #delayMs: number;
  readonly #callback: () => void;
  readonly #repeats: boolean;
  readonly #scope = new Scope();
  #task: Task | undefined;
  #isCleared = false;
  #hasRef = true;

  constructor(clock: Clock, delayMs: number, callback: () => void, repeats = false) {
    this.#clock = clock;
    this.#delayMs = delayMs;
    this.#callback = callback;
    this.#repeats = repeats;
    this.refresh();
  }

  refresh(): this {
    if (this.#task) this.#task.run = undefined;
    if (this.#isCleared) return this;
    const fire = (): void => {
      if (this.#repeats) this.refresh();
      this.#callback();
    };
    this.#task = this.#clock.schedule(this.#delayMs, fire, this.#scope);
    return this;
  }

  close(): this {
    this.#isCleared = true;
    return this.refresh();
  }

  ref(): this {
    this.#hasRef = true;
    return this;
  }

  unref(): this {
    this.#hasRef = false;
    return this;
  }

  hasRef(): boolean {
    return this.#hasRef;
  }

  [Symbol.dispose](): void {
    this.close();
  }
}

/** Node.js turns a delay outside its range into 1 ms. */
const toDelay = (ms = 1): number => (ms >= 1 && ms <= MAX_DELAY_MS ? Math.ceil(ms) : 1);

function replaceCallbackTimers(patches: Patches, clock: Clock): void {
  const createSetter =
    (repeats: boolean) =>
    (callback: AnyFunction, ms?: number, ...args: unknown[]): Timer =>
      new Timer(clock, toDelay(ms), () => void callback(...args), repeats);
  const setSoon = (callback: AnyFunction, ...args: unknown[]): Timer =>
    new Timer(clock, 0, () => void callback(...args));
  const setters = { setTimeout: createSetter(false), setInterval: createSetter(true), setImmediate: setSoon };
  for (const target of [globalThis, timers]) {
    for (const [name, setVirtual] of Object.entries<AnyFunction>(setters)) {
      // Jest's reporter sets timers at real moments, which would change a run.
      patches.replace(
        target,
        name,
        (setReal) =>
          (...args: unknown[]): unknown =>
            currentOwner.getStore() ? setVirtual(...args) : setReal(...args),
      );
    }
    for (const name of ['clearTimeout', 'clearInterval', 'clearImmediate']) {
      patches.replace(target, name, (clearReal) => (timer: unknown) => {
        if (timer instanceof Timer) timer.close();
        else clearReal(timer);
      });
    }
  }
}

function replacePromiseTimers(patches: Patches, clock: Clock): void {
  const wait = (ms: number, value: unknown, { signal }: WaitOptions = {}): Promise<unknown> =>
    new Promise((resolve, reject) => {
      const timer = new Timer(clock, ms, () => {
        listener?.[Symbol.dispose]();
        resolve(value);
      });
      const abort = (): void => {
        timer.close();
        const error = new Error('The operation was aborted', { cause: signal?.reason });
        reject(Object.assign(error, { name: 'AbortError', code: 'ABORT_ERR' }));
      };
      const listener = signal && addAbortListener(signal, abort);
    });
  const sleep = (ms?: number, value?: unknown, options?: WaitOptions): Promise<unknown> =>
    wait(toDelay(ms), value, options);
  async function* repeat(...args: Parameters<typeof sleep>): AsyncGenerator {
    for (;;) yield await sleep(...args);
  }
  patches.replace(timerPromises, 'setTimeout', () => sleep);
  patches.replace(timerPromises, 'setInterval', () => repeat);
  patches.replace(timerPromises, 'setImmediate', () => wait.bind(undefined, 0));
  patches.replace(AbortSignal, 'timeout', () => (ms: number) => {
    const aborter = new AbortController();
    const abort = (): void =>
      aborter.abort(new DOMException('The operation was aborted due to timeout', 'TimeoutError'));
    clock.schedule(toDelay(ms), abort);
    return aborter.signal;
  });
}

/** A socket refreshes the timer under this key whenever it reads or writes. */
function replaceSocketTimeouts(patches: Patches, clock: Clock): void {
  const key = findSymbol(new Socket(), 'timeout');
  patches.replace(
    Socket.prototype,
    'setTimeout',
    () =>
      function (this: Socket, ms: number, listener?: () => void) {
        (Reflect.get(this, key) as Timer | null)?.close();
        const expire = (): void => {
          if (!this.destroyed) (this as Socket & { _onTimeout(): void })._onTimeout();
        };
        Object.assign(this, { timeout: ms, [key]: ms > 0 ? new Timer(clock, toDelay(ms), expire) : null });
        if (!listener) return this;
        return ms > 0 ? this.once('timeout', listener) : this.off('timeout', listener);
      },
  );
}

function replaceReadings(patches: Patches, clock: Clock, date: number): void {
  const startedAt = clock.now;
  const timeOrigin = date - startedAt;
  const readDate = (): number => timeOrigin + Math.floor(clock.read());
  const readNs = (): bigint => BigInt(Math.round(clock.read() * 1e6));
  const construct = (target: DateConstructor, args: unknown[], subclass: AnyFunction): Date =>
    Reflect.construct(target, args.length === 0 ? [readDate()] : args, subclass) as Date;
  patches.replace(Date, 'now', () => readDate);
  patches.define(globalThis, 'Date', new Proxy(Date, { construct } as ProxyHandler<DateConstructor>));
  patches.define(performance, 'timeOrigin', timeOrigin);
  patches.replace(performance, 'now', () => () => clock.read());
  patches.replace(performance, 'eventLoopUtilization', () => () => {
    const elapsedMs = clock.now - startedAt;
    const active = clock.activeMs;
    return { active, idle: elapsedMs - active, utilization: active / (elapsedMs || 1) };
  });
  patches.replace(process.hrtime, 'bigint', () => readNs);
  patches.replace(process, 'hrtime', () => ([seconds = 0, ns = 0]: number[] = []) => {
    const elapsedNs = Number(readNs()) - seconds * 1e9 - ns;
    return [Math.floor(elapsedNs / 1e9), elapsedNs % 1e9];
  });
}

/** @param date the first result of `Date.now()` */
export function replaceTimers(patches: Patches, clock: Clock, date: number): void {
  replaceCallbackTimers(patches, clock);
  replacePromiseTimers(patches, clock);
  replaceSocketTimeouts(patches, clock);
  replaceReadings(patches, clock, date);
}
