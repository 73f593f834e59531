// eslint-disable-next-line @typescript-eslint/no-explicit-any
export type AnyFunction = (this: any, ...args: any[]) => any;

/** Jest loads this module once for each test file, but the functions of Node.js belong to the whole process. */
const SHIM = Symbol.for('rumeur.test.shim');

interface Shim {
  readonly original: AnyFunction;
  readonly proxy: AnyFunction;
  replacement?: AnyFunction | undefined;
}

/** Returns the only shim of a function. It calls the current replacement, or else the function. */
export function getShim(original: AnyFunction & { [SHIM]?: Shim }): Shim {
  if (Object.hasOwn(original, SHIM)) return original[SHIM] as Shim;
  const apply = (_: AnyFunction, self: unknown, args: unknown[]): unknown =>
    Reflect.apply(shim.replacement ?? original, self, args);
  const shim: Shim = { original, proxy: new Proxy(original, { apply }) };
  Object.defineProperty(original, SHIM, { value: shim });
  return shim;
}

/** Changes to global objects. Disposing undoes them, newest first. */
export class Patches extends DisposableStack {
  define(target: object, key: PropertyKey, value: unknown): void {
    this.describe(target, key, { value, writable: true });
  }

  describe(target: object, key: PropertyKey, descriptor: PropertyDescriptor): void {
    const previous = Object.getOwnPropertyDescriptor(target, key);
    Object.defineProperty(target, key, { ...descriptor, configurable: true });
    this.defer(() => {
      if (previous) Object.defineProperty(target, key, previous);
      else Reflect.deleteProperty(target, key);
    });
  }

  /** Replaces a function. A module that keeps a reference to the replacement gets the original back too. */
  replace(target: object, key: PropertyKey, create: (original: AnyFunction) => AnyFunction): void {
    const shim = getShim(Reflect.get(target, key) as AnyFunction);
    shim.replacement = create(shim.original);
    this.defer(() => {
      shim.replacement = undefined;
    });
    this.define(target, key, shim.proxy);
  }
}

/** Returns a symbol that Node.js does not export, from an object that has it as a key. */
export function findSymbol(holder: object, description: string): symbol {
  const symbol = Object.getOwnPropertySymbols(holder).find((key) => key.description === description);
  if (!symbol) throw new Error(`this Node.js has no symbol '${description}': adapt test/tools/virtual`);
  return symbol;
}

/** Returns the native half of a module of Node.js. */
// eslint-disable-next-line typescript/no-unnecessary-type-parameters -- The caller names the type.
export const getBinding = <T>(name: string): T =>
  (process as unknown as { binding(name: string): T }).binding(name);
