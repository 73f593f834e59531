// The bundle uses these exports in place of the globals with the same names.
//
// To an application's tests, Rumeur then behaves like a database in another process: fake timers neither stop
// its work nor fire its timeouts. Only `Date` stays global, so that TTLs follow the fake time.

/** Prefers a built-in module, because Jest can fake the globals before it loads any code. */
function load(name: string): typeof globalThis {
  try {
    return (globalThis.process.getBuiltinModule(name) ?? globalThis) as typeof globalThis;
  } catch {
    // Browsers and edge runtimes have only the globals.
    return globalThis;
  }
}

export const { setTimeout, clearTimeout, setInterval, clearInterval, setImmediate, clearImmediate } =
  load('timers');
export const { performance } = load('perf_hooks');
export const queueMicrotask = (callback: () => void): void => void Promise.resolve().then(callback);
