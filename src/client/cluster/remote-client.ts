/**
 * Assembles the one remote client. `connect`, `openShared`, the console and the CLI's long-running commands differ
 * only in how they create a connection, and so have the same rules for retries, order and streams.
 */
import type { RumeurError } from '../../model/base/errors.ts';
import { PlainSession } from '../sessions/plain-session.ts';
import { ClusterInvoker, type InvokerOptions } from './cluster-invoker.ts';
import { EndpointPool, type PoolOptions } from './endpoint-pool.ts';

interface RemoteClientOptions extends Omit<PoolOptions, 'session'>, InvokerOptions {
  readonly onWarning?: ((error: RumeurError) => void) | undefined;
}

export interface RemoteClient {
  readonly pool: EndpointPool;
  readonly invoker: ClusterInvoker;
  readonly session: PlainSession;
}

/** The caller must await `pool.open` before it uses the invoker. */
export function createRemoteClient(options: RemoteClientOptions): RemoteClient {
  const session = new PlainSession(options.timeoutMs, options.onWarning);
  const pool = new EndpointPool({ ...options, session });
  return { pool, invoker: new ClusterInvoker(pool, options), session };
}
