/**
 * Lets an invoker add its peer to the trace of the current call. The context is global, because the client of
 * `openShared` may come from another copy of the package. It exists only once a call has been traced.
 */

/** The peer to which a call was sent. */
export interface ServingPeer {
  readonly id: string | undefined;
  /** `undefined` if the client's token may not read the state of the cluster. */
  readonly name: string | undefined;
  /** The address that the client uses. `undefined` for an embedded peer. */
  readonly url: string | undefined;
}

export type PeerListener = (peer: ServingPeer) => void;

/** The part of `AsyncLocalStorage` that tracing needs. Browsers lack that class. */
interface TraceContext {
  getStore(): PeerListener | undefined;
  run<T>(listener: PeerListener, action: () => T): T;
}

const CONTEXT = Symbol.for('rumeur.traceContext');
const globals = globalThis as Record<symbol, TraceContext | undefined>;

export function ensureTraceContext(create: () => TraceContext): TraceContext {
  globals[CONTEXT] ??= create();
  return globals[CONTEXT];
}

/** Returns `undefined` unless the current call is traced. Call it before the call enters a queue. */
export const findPeerListener = (): PeerListener | undefined => globals[CONTEXT]?.getStore();
