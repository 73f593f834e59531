/**
 * Runs `node cli.js` as a virtual process: the real `main` in this thread, with its own pid, environment, working
 * directory, standard streams and signals. The clock drops the tasks of a killed process, and holds back those of a
 * stopped one. All processes share the state of modules.
 */
import { ChildProcess } from 'node:child_process';
import { EventEmitter } from 'node:events';
import fs from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import { resolve } from 'node:path';
import { Readable, Writable } from 'node:stream';
import workerThreads, { Worker } from 'node:worker_threads';
import { OPEN_RESOURCES } from '../../../src/node/register-instance.ts';
import { setFixFormat } from '../../../src/runtime/logger.ts';
import { type Clock, currentOwner, ROOT, Owner, Scope } from './clock.ts';
import type { AnyFunction, Patches } from './patches.ts';

const CLI = resolve(import.meta.dirname, '../../../cli.js');
/** Above the highest pid of Linux, so that a signal cannot reach a real process. */
const FIRST_PID = 5_000_000;
const START_MS = 50;
const STDERR_FD = 2;
const OWN_FIELDS = ['pid', 'argv', 'env', 'stdin', 'stdout', 'stderr'] as const;
const EVENT_METHODS = [
  'on',
  'once',
  'off',
  'removeListener',
  'prependListener',
  'prependOnceListener',
] as const;

/** What `spawn` passes to a new `ChildProcess`. */
interface SpawnOptions {
  readonly file: string;
  readonly args: string[];
  readonly cwd?: string;
  readonly envPairs: string[];
}

function refuse(what: string): never {
  throw new Error(`${what} cannot run in virtual time: move this test to a real-time file`);
}

function createPipe(clock: Clock, readerScope: Scope): { reader: Readable; writer: Writable } {
  const reader = new Readable({ read: (): void => undefined });
  const send = (bytes: Buffer | null, done: () => void): void => {
    clock.schedule(0, () => reader.push(bytes), readerScope);
    done();
  };
  const writer = new Writable({
    write: (bytes: Buffer, _encoding, done): void => send(bytes, done),
    final: (done): void => send(null, done),
  });
  return { reader, writer };
}

class VirtualProcess extends Owner {
  readonly events = new EventEmitter();
  readonly openResources = new Set<string>();
  readonly pid: number;
  readonly argv: string[];
  readonly env: NodeJS.ProcessEnv;
  readonly stdin: Readable;
  readonly stdout: Writable;
  readonly stderr: Writable;
  readonly #clock: Clock;
  readonly #child: ChildProcess;
  readonly #parentScope = new Scope();
  readonly #scope = currentOwner.run(this, () => new Scope());

  constructor(clock: Clock, child: ChildProcess, pid: number, { args, cwd, envPairs }: SpawnOptions) {
    super(cwd);
    this.#clock = clock;
    this.#child = child;
    this.pid = pid;
    this.argv = args;
    this.env = Object.fromEntries(envPairs.map((pair) => pair.split(/=(.*)/s, 2) as [string, string]));
    const input = createPipe(clock, this.#scope);
    const output = createPipe(clock, this.#parentScope);
    const errors = createPipe(clock, this.#parentScope);
    this.stdin = input.reader;
    this.stdout = output.writer;
    this.stderr = errors.writer;
    const kill = (signal?: string): boolean => this.signal(signal);
    Object.assign(child, { pid, kill, stdin: input.writer, stdout: output.reader, stderr: errors.reader });
    clock.schedule(0, () => child.emit('spawn'));
    clock.schedule(START_MS, () => void this.#run(), this.#scope);
  }

  async #run(): Promise<void> {
    const { main } = await import('../../../cli/main.ts');
    await main(this.argv.slice(2));
  }

  /** Returns whether the process exists. */
  signal(name: string | number = 'SIGTERM'): boolean {
    if (this.state === 'exited') return false;
    const deliver = (): void => {
      if (!this.events.emit(String(name), name)) this.#end(null, name);
    };
    if (name === 'SIGKILL') this.#end(null, name);
    else if (name === 'SIGSTOP') this.state = 'stopped';
    else if (name === 'SIGCONT') this.#clock.resume(this);
    else if (name !== 0) this.#clock.schedule(0, deliver, this.#scope);
    return true;
  }

  /** Unlike `process.exit`, it returns. The caller can then reach no timer, socket or stream. */
  exit(code = 0): void {
    if (this.state === 'exited') return;
    this.events.emit('exit', code);
    this.#end(code, null);
  }

  #end(exitCode: number | null, signalCode: string | number | null): void {
    this.state = 'exited';
    for (const close of this.closers) ROOT.runInAsyncScope(close);
    for (const fd of this.files) fs.closeSync(fd);
    for (const stream of [this.stdout, this.stderr]) {
      stream
        .removeAllListeners('error')
        .on('error', () => undefined)
        .end();
    }
    const child = this.#child;
    const report = (): void => {
      Object.assign(child, { exitCode, signalCode });
      child.emit('exit', exitCode, signalCode);
      setImmediate(() => child.emit('close', exitCode, signalCode));
    };
    this.#clock.schedule(0, report, this.#parentScope);
  }
}

const getCurrent = (): VirtualProcess | undefined => {
  const owner = currentOwner.getStore();
  return owner instanceof VirtualProcess ? owner : undefined;
};

/** Lets the code of a virtual process see its own `process`. */
function replaceProcess(patches: Patches): void {
  const redirect = (
    target: object,
    name: string,
    call: (own: VirtualProcess, args: never[]) => unknown,
  ): void =>
    patches.replace(target, name, (original) => (...args: never[]): unknown => {
      const own = getCurrent();
      return own ? call(own, args) : original.apply(target, args);
    });
  for (const name of OWN_FIELDS) {
    let real: unknown = process[name];
    const get = (): unknown => getCurrent()?.[name] ?? real;
    const setReal = (value: unknown): void => {
      real = value;
    };
    patches.describe(process, name, { get, set: setReal });
  }
  for (const name of EVENT_METHODS) {
    redirect(process, name, ({ events }, args) => Reflect.apply(events[name] as AnyFunction, events, args));
  }
  redirect(process, 'exit', (own, [code]) => own.exit(code));
  redirect(process, 'execve', () => undefined);
  // The logger writes to the descriptor.
  patches.replace(fs, 'writeSync', (writeSync) => (fd: number, data: string, ...rest: unknown[]): unknown => {
    const own = getCurrent();
    if (!own || fd !== STDERR_FD) return writeSync(fd, data, ...rest);
    own.stderr.write(data);
    return Buffer.byteLength(data);
  });
}

/** Gives each process its own list of open peers. A peer that a test leaves open cannot affect the next file. */
function separateOpenPeers(patches: Patches): void {
  const ofTests = new Set<string>();
  for (const name of ['add', 'delete', 'has'] as const) {
    patches.define(OPEN_RESOURCES, name, (resource: string) =>
      (getCurrent()?.openResources ?? ofTests)[name](resource),
    );
  }
}

/**
 * A command that runs outside the main thread starts no disk watchdog, and leaves the real process alone. Call this
 * before the other patches, which named imports must not copy.
 */
export function disownProcess(patches: Patches): void {
  patches.defer(syncBuiltinESMExports);
  patches.define(workerThreads, 'isMainThread', false);
  syncBuiltinESMExports();
}

export class Processes {
  readonly #all: VirtualProcess[] = [];

  constructor(patches: Patches, clock: Clock) {
    const all = this.#all;
    replaceProcess(patches);
    separateOpenPeers(patches);
    patches.defer(() => setFixFormat((fix) => fix));
    patches.replace(Worker.prototype, 'postMessage', () => () => refuse('a thread'));
    patches.replace(
      ChildProcess.prototype,
      'spawn',
      () =>
        function (this: ChildProcess, options: SpawnOptions) {
          const isCli = options.file === process.execPath && options.args[1] === CLI;
          if (!isCli) refuse(options.args.join(' '));
          all.push(new VirtualProcess(clock, this, FIRST_PID + all.length, options));
        },
    );
    patches.replace(process, 'kill', (killReal) => (pid: number, signal?: string | number): unknown => {
      if (pid < FIRST_PID) return killReal.call(process, pid, signal);
      if (all[pid - FIRST_PID]?.signal(signal)) return true;
      throw Object.assign(new Error('kill ESRCH'), { code: 'ESRCH', syscall: 'kill' });
    });
  }

  killAll(): void {
    for (const one of this.#all) one.signal('SIGKILL');
  }
}
