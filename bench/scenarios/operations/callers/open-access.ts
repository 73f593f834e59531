/** Connects a process to its system. Each access has its own process, so that none slows the code of another. */
import { join } from 'node:path';
import { Redis } from 'ioredis';
import type * as Library from '../../../../src/index.ts';
import { createBucket } from '../../../harness/create-bucket.ts';
import { connectClient, importLibrary } from '../../../systems/rumeur-peer.ts';
import { CLUSTER_SIZE } from '../../core/scenario.ts';
import { BUCKETS } from '../buckets.ts';
import type { Call, Fixture, Operation, Prepare, Workload } from '../operation.ts';
import { EtcdClient } from './etcd-client.ts';
import { HttpClient } from './http-client.ts';
import { bindProgram } from './run-program.ts';

export type RumeurAccess = 'embedded' | 'openShared' | 'client' | 'http' | 'cli';
export type RivalAccess = 'redis' | 'etcd';

export interface AccessSettings extends Pick<Workload, 'urls' | 'checkout'> {
  /** `owner` runs the peer that the access `openShared` calls. */
  readonly access: RumeurAccess | RivalAccess | 'owner';
  /** The config of the peer, if the process runs or shares one. */
  readonly config?: Library.ConfigInput | undefined;
}

export interface Connection {
  /** Stores the buckets and the data that an operation needs. One connection of each system does that. */
  fill?(operation: Operation, size: number): Promise<void>;
  prepare(operation: Operation, workload: Workload): Call | Promise<Call>;
  close(): unknown;
}

export async function openAccess(settings: AccessSettings): Promise<Connection> {
  const { access, urls, checkout } = settings;
  const [url = ''] = urls;
  switch (access) {
    case 'embedded':
    case 'owner':
    case 'openShared':
      return wrapDatabase(await openPeer(settings));
    case 'client':
      return wrapDatabase(await connectClient(checkout, urls));
    case 'http': {
      const http = new HttpClient(url);
      return {
        prepare: (operation, workload) => offered(operation.http)(http, workload),
        close: () => http.close(),
      };
    }
    case 'cli': {
      const run = bindProgram(process.execPath, [join(checkout, 'cli.js'), '--url', url]);
      return {
        prepare: (operation, workload) => offered(operation.cli)(run, workload),
        close: () => undefined,
      };
    }
    case 'redis':
      return openRedis(url);
    case 'etcd':
      return { prepare: prepareEtcd, close: () => undefined };
  }
}

function offered<Target>(prepare: Prepare<Target> | undefined): Prepare<Target> {
  if (!prepare) throw new Error('this interface does not offer the operation');
  return prepare;
}

async function openPeer({ access, checkout, config = {} }: AccessSettings): Promise<Library.Database> {
  const { Peer, openShared } = await importLibrary<typeof Library>(checkout);
  const opening =
    access === 'embedded' ? Peer.open(config) : openShared(config, { canOwn: access === 'owner' });
  const peer = await opening;
  await peer.whenReady();
  return peer;
}

const storedSizes = new Map<Fixture, Set<number>>();

/** A process has one connection, which stores each size of a fixture once. */
async function storeOnce(fixture: Fixture, size: number, store: () => Promise<unknown>): Promise<void> {
  const sizes = storedSizes.getOrInsert(fixture, new Set());
  if (sizes.has(size)) return;
  await store();
  sizes.add(size);
}

function wrapDatabase(db: Library.Database): Connection {
  return {
    async fill({ buckets = [], fixture }, size) {
      const existing = await db.buckets();
      for (const name of buckets) {
        if (name in existing) continue;
        await createBucket(db, { name, options: BUCKETS[name], copies: CLUSTER_SIZE });
      }
      if (fixture) await storeOnce(fixture, size, () => fixture.rumeur(db, size));
    },
    prepare: (operation, workload) => offered(operation.library ?? operation.client)(db, workload),
    close: () => db.close(),
  };
}

function openRedis(url: string): Connection {
  const redis = new Redis(url);
  return {
    async fill({ fixture }, size) {
      if (fixture) await storeOnce(fixture, size, () => fixture.redis(redis, size));
    },
    prepare: (operation, workload) => offered(operation.redis)(redis, workload),
    close: () => redis.disconnect(),
  };
}

/** Each row has a new connection, because the gRPC client never reopens its flow-control window. */
function prepareEtcd(operation: Operation, workload: Workload): Call | Promise<Call> {
  const [url = ''] = workload.urls;
  const etcd = new EtcdClient(url);
  workload.atEnd(() => etcd.close());
  return offered(operation.etcd)(etcd, workload);
}
