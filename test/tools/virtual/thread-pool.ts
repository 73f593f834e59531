/**
 * Turns each call that Node.js gives to its thread pool into a task of the clock. The calls then complete one at a
 * time, in the order in which they were made.
 */
import fs, { constants } from 'node:fs';
import { createBrotliCompress, createBrotliDecompress, createGzip } from 'node:zlib';
import { type Clock, currentOwner } from './clock.ts';
import { type AnyFunction, getBinding, type Patches } from './patches.ts';

type NativeClass = (new () => object) & { prototype: object };

interface FileBinding {
  readonly kUsePromises: symbol;
  readonly FSReqCallback: NativeClass;
  readonly FileHandle: NativeClass;
  readonly ReadFileJob: NativeClass;
  readonly WriteFileJob: NativeClass;
}

interface Request {
  oncomplete: AnyFunction;
}

const FILE_CALLS =
  `access chmod chown close copyFile fchmod fchown fdatasync fstat fsync ftruncate futimes link lstat
  mkdir mkdtemp open openFileHandle read readBuffers readdir readlink realpath rename rmdir stat statfs symlink unlink
  utimes writeBuffer writeBuffers writeString`.split(/\s+/);
const FLUSHES = ['fsync', 'fdatasync'];

/** Returns a function that calls `release`, and then `callback`. */
const releaseBefore = (release: () => void, callback: AnyFunction): AnyFunction =>
  function (this: unknown, ...results: unknown[]) {
    release();
    callback.apply(this, results);
  };

/** Returns the call without its wait for the disk: no test in virtual time cuts the power. */
function skipFlush(name: string, call: AnyFunction): AnyFunction {
  if (FLUSHES.includes(name)) return () => undefined;
  if (name !== 'open') return call;
  return (path: unknown, flags: number, ...rest: unknown[]): unknown =>
    call(path, flags & ~constants.O_DSYNC, ...rest);
}

function orderFileCall(clock: Clock, binding: FileBinding, call: AnyFunction): AnyFunction {
  return (...args: unknown[]): unknown => {
    const at = args.findIndex((arg) => arg === binding.kUsePromises || arg instanceof binding.FSReqCallback);
    if (at < 0) return call(...args);
    const start = (): unknown => call(...args);
    if (args[at] === binding.kUsePromises) return clock.holdUntil(start);
    const request = args[at] as Request;
    clock.hold((release) => {
      request.oncomplete = releaseBefore(release, request.oncomplete);
      try {
        start();
      } catch (error) {
        request.oncomplete(error);
      }
    });
    return undefined;
  };
}

/** Lets the exit of a virtual process close its files. Node.js throws if it collects an open `FileHandle`. */
function trackFiles(name: string, call: AnyFunction): AnyFunction {
  if (!['open', 'close', 'openFileHandle'].includes(name)) return call;
  return (...args: unknown[]): unknown => {
    const owner = currentOwner.getStore();
    const result: unknown = call(...args);
    if (name === 'close') owner?.files.delete(args[0] as number);
    if (name === 'open' && typeof result === 'number') owner?.files.add(result);
    if (name !== 'openFileHandle') return result;
    return (result as Promise<{ readonly fd: number; close(): Promise<void> }>).then((handle) => {
      owner?.closers.add(() => void (handle.fd >= 0 && handle.close()));
      return handle;
    });
  };
}

function orderFiles(patches: Patches, clock: Clock): void {
  const binding = getBinding<FileBinding>('fs');
  for (const name of FILE_CALLS) {
    patches.replace(binding, name, (original) => {
      const call = trackFiles(name, skipFlush(name, original.bind(binding)));
      return orderFileCall(clock, binding, call);
    });
  }
  orderPromiseMethod(patches, clock, binding.FileHandle.prototype, 'close');
  // Node.js 26.7 has no such jobs.
  for (const { prototype } of [binding.ReadFileJob, binding.WriteFileJob].filter(Boolean)) {
    patches.replace(
      prototype,
      'run',
      (run) =>
        function (this: { ondone: AnyFunction }, ...args: unknown[]) {
          clock.hold((release) => {
            this.ondone = releaseBefore(release, this.ondone);
            run.apply(this, args);
          });
        },
    );
  }
}

/** The log makes these calls for each write. In this form, they need no other thread. */
function replaceLogWrites(patches: Patches, clock: Clock): void {
  patches.replace(fs, 'writev', () => (fd: number, parts: Buffer[], ...rest: [number, AnyFunction]) => {
    const done = rest.pop() as AnyFunction;
    clock
      .holdUntil(() => fs.writevSync(fd, parts, rest[0]))
      .then(
        (written) => void done(null, written, parts),
        (error: unknown) => void done(error),
      );
  });
  for (const name of FLUSHES) {
    patches.replace(fs, name, () => (_fd: number, done: AnyFunction) => void setImmediate(done, null));
  }
}

function orderPromiseMethod(patches: Patches, clock: Clock, prototype: object, name: string): void {
  patches.replace(
    prototype,
    name,
    (method) =>
      function (this: unknown, ...args: unknown[]) {
        return clock.holdUntil(() => method.apply(this, args) as unknown);
      },
  );
}

interface Codec {
  onWritten?: AnyFunction;
  isClosed?: boolean;
  writeSync(...args: unknown[]): void;
}

function orderCompression(patches: Patches, clock: Clock): void {
  for (const create of [createGzip, createBrotliCompress, createBrotliDecompress]) {
    const sample = create();
    const prototype = Object.getPrototypeOf(Reflect.get(sample, '_handle')) as object;
    sample.close();
    patches.replace(
      prototype,
      'init',
      (init) =>
        function (this: Codec, ...args: unknown[]): unknown {
          this.onWritten = args.find((arg) => typeof arg === 'function') as AnyFunction;
          return init.apply(this, args);
        },
    );
    patches.replace(
      prototype,
      'close',
      (close) =>
        function (this: Codec) {
          this.isClosed = true;
          close.call(this);
        },
    );
    patches.replace(
      prototype,
      'write',
      () =>
        function (this: Codec, ...args: unknown[]) {
          clock.hold((release) => {
            release();
            if (!this.isClosed) this.writeSync(...args);
            this.onWritten?.();
          });
        },
    );
  }
}

export function orderThreadPool(patches: Patches, clock: Clock): void {
  orderFiles(patches, clock);
  replaceLogWrites(patches, clock);
  orderCompression(patches, clock);
  const subtle = Object.getPrototypeOf(crypto.subtle) as object;
  for (const name of ['digest', 'exportKey', 'generateKey', 'importKey', 'sign', 'verify']) {
    orderPromiseMethod(patches, clock, subtle, name);
  }
}
