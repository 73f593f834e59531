/**
 * The cluster client of a shared peer. Its only endpoint leads to the current owner. The owner's own calls take
 * the same path, so a process behaves the same before and after it takes over.
 */
import { ClusterInvoker, type OwnCopyHint } from '../../client/cluster/cluster-invoker.js';
import { EndpointPool } from '../../client/cluster/endpoint-pool.js';
import type { Connection } from '../../client/connection.js';
import { EphemeralKeys } from '../../client/ephemeral-keys.js';
import { createConnection } from '../../client/remote-database.js';
import { PlainSession } from '../../client/sessions/plain-session.js';
import type { Config } from '../../config/config.js';
import { CLUSTER_HANDSHAKE } from '../../contract/cluster-handshake.js';
import type { Invoker } from '../../contract/invoker.js';
import { OwnerElection, type OwnerElectionOptions } from './owner-election.js';
import { OWNER_HOST, SECRET_HEADER } from './shared-peer-owner.js';
import type { OwnerRecord } from './shared-directory.js';

const OUTAGE_HINT =
  'nothing was executed. Check the process that last logged "shared-owner", or raise "timeoutMs" in openShared()';

/** The owner runs a call on its own copy, unless it has reported that it forwards the bucket. */
const expectsOwnCopy: OwnCopyHint = ({ report }, { bucket = '' }) => {
  const forwardedBuckets = report?.forwarded;
  if (!forwardedBuckets) return true;
  return !forwardedBuckets.includes(bucket);
};

export interface SharedClient {
  readonly invoker: Invoker;
  readonly session: PlainSession;
  /** Finishes the pending calls, and stops the peer if this process owns it. */
  close(): Promise<void>;
}

/** @throws the errors of `openShared` */
export async function openSharedClient(
  config: Config,
  options: Omit<OwnerElectionOptions, 'onChange'>,
): Promise<SharedClient> {
  const { timeoutMs, onWarning } = options;
  const session = new PlainSession(timeoutMs, onWarning);
  const election = new OwnerElection(config, { ...options, onChange: () => pool.redial() });
  const pool: EndpointPool = new EndpointPool({
    endpoints: [{ url: `the shared peer in ${config.dataDir}`, weight: 1 }],
    balance: 'latency',
    discover: false,
    zone: undefined,
    needsTls: false,
    outageHint: OUTAGE_HINT,
    timeoutMs,
    session,
    createConnection: () => createOwnerConnection(election.getOwner(), timeoutMs, session),
  });
  try {
    await election.join();
    await pool.open();
  } catch (error) {
    await election.leave();
    throw error;
  }
  const invoker = new EphemeralKeys(new ClusterInvoker(pool, timeoutMs, expectsOwnCopy), onWarning);
  const close = async (): Promise<void> => {
    await invoker.close();
    await election.leave();
  };
  return { invoker, session, close };
}

function createOwnerConnection(
  { port, secret }: OwnerRecord,
  timeoutMs: number,
  session: PlainSession,
): Connection {
  const connection = createConnection(
    `http://${OWNER_HOST}:${port}`,
    { timeoutMs },
    CLUSTER_HANDSHAKE,
    session,
  );
  const { opts } = connection.socket.io;
  opts.path = '/socket.io/';
  opts.transports = ['websocket'];
  opts.extraHeaders = { [SECRET_HEADER]: secret };
  return connection;
}
