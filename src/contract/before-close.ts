/**
 * Lets an adapter send what it holds in memory when its database closes. The hook is not part of the public
 * `Database`. Its symbol is global, because the adapter and the database may come from different bundles.
 */
export const BEFORE_CLOSE = Symbol.for('rumeur.beforeClose');

/** Registers `flush`, and returns a function that removes it. */
export type BeforeClose = (flush: () => void) => () => void;

/**
 * Calls `flush` once, at the start of `close`. `close` finishes the calls that `flush` makes synchronously.
 * `flush` must not throw.
 * @param source a database or a bucket. A wrapper without the hook never calls `flush`.
 * @returns a function that removes `flush`
 */
export function flushBeforeClose(source: object, flush: () => void): (() => void) | undefined {
  return (source as { [BEFORE_CLOSE]?: BeforeClose })[BEFORE_CLOSE]?.(flush);
}
