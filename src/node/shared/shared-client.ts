/**
 * The remote client of a shared peer. Its only endpoint leads to the current owner. The owner's own calls take
 * the same path, so a process behaves the same before and after it takes over.
 */
import { io } from 'socket.io-client';
import type { OwnCopyHint } from '../../client/cluster/cluster-invoker.ts';
import { createRemoteClient, type RemoteClient } from '../../client/cluster/remote-client.ts';
import { Connection } from '../../client/connection.ts';
import { EphemeralKeys } from '../../client/ephemeral-keys.ts';
import { NODE_PLATFORM } from '../../client/platform/node-platform.ts';
import type { PlainSession } from '../../client/sessions/plain-session.ts';
import type { EmbeddedConfig } from '../embedded-config.ts';
import type { Invoker } from '../../contract/invoker.ts';
import { OwnerElection, type OwnerElectionOptions } from './owner-election.ts';
import { PROTOCOL_18 } from '../../contract/operations/protocol-18-options.ts';
import { Protocol18Connection } from './protocol-18-connection.ts';
import { OWNER_HOST, SECRET_HEADER } from './shared-peer-owner.ts';
import type { OwnerRecord } from './shared-directory.ts';
import { addCache } from '../../client/cache/add-cache.ts';
import type { ParsedCacheRule } from '../../client/cache/cache-rules.ts';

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
  close(pendingCalls: Promise<void> | undefined): Promise<void>;
}

export interface SharedClientOptions extends Omit<OwnerElectionOptions, 'onChange'> {
  readonly failFast: boolean;
  readonly cache: readonly ParsedCacheRule[];
}

/** @throws the errors of `openShared` */
export async function openSharedClient(
  config: EmbeddedConfig,
  options: SharedClientOptions,
): Promise<SharedClient> {
  const election = new OwnerElection(config, { ...options, onChange: () => pool.redial() });
  const client: RemoteClient = createRemoteClient({
    ...options,
    endpoints: [{ url: `the shared peer in ${config.dataDir}` }],
    outageHint: OUTAGE_HINT,
    expectsOwnCopy,
    createConnection: () => createOwnerConnection(election.getOwner(), options.timeoutMs),
  });
  const { pool, session } = client;
  let invoker: Invoker;
  try {
    await election.join();
    await pool.open();
    invoker = await addCache(new EphemeralKeys(client.invoker, options.onWarning), options);
  } catch (error) {
    await election.leave();
    throw error;
  }
  const close: SharedClient['close'] = async (pendingCalls) => {
    await invoker.close(pendingCalls);
    await election.leave();
  };
  return { invoker, session, close };
}

function createOwnerConnection({ port, secret, protocol }: OwnerRecord, timeoutMs: number): Connection {
  const OwnerConnection = protocol === PROTOCOL_18 ? Protocol18Connection : Connection;
  return new OwnerConnection(io, `http://${OWNER_HOST}:${port}`, {
    timeoutMs,
    isLibrary: true,
    platform: NODE_PLATFORM,
    socket: { path: '/socket.io/', transports: ['websocket'], extraHeaders: { [SECRET_HEADER]: secret } },
  });
}
