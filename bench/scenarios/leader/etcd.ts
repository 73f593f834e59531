import { mkdtempSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { eventually } from '../../../test/tools/eventually.ts';
import { findFreePorts } from '../../../test/tools/ports.ts';
import type { ServerAddress } from '../../systems/bench-peer.ts';
import { ServerProcess } from '../../systems/servers/server-process.ts';
import { encodeField } from '../../systems/protobuf.ts';
import { type SystemUnderTest, type LeaderConnection, VOTERS } from './system-under-test.ts';
import { GrpcClient } from '../../systems/grpc-client.ts';

/** Field numbers from etcd's rpc.proto. */
const KEY_FIELD = 1;
const VALUE_FIELD = 2;

const buildUrl = (port = 0): string => `http://127.0.0.1:${port}`;

export interface EtcdCluster extends SystemUnderTest {
  /** Waits for a leader, and returns the members, starting with the leader. */
  listMembers(): Promise<ServerAddress[]>;
}

/**
 * Starts a three-member etcd cluster with default settings. The data is stored under the directory `parent`.
 */
export async function startEtcd(program: string, parent: string): Promise<EtcdCluster> {
  const folder = mkdtempSync(join(parent, 'rumeur-etcd-'));
  // Each server has one port for clients and one for the other servers.
  const freePorts = await findFreePorts(2 * VOTERS);
  const ports = freePorts.slice(0, VOTERS);
  const peerUrls = freePorts.slice(VOTERS).map((port) => buildUrl(port));
  const initialCluster = peerUrls.map((url, i) => `m${i}=${url}`).join();
  const servers = peerUrls.map((url, i) => {
    const flags = [
      `--name=m${i}`,
      `--data-dir=${join(folder, `m${i}`)}`,
      `--listen-client-urls=${buildUrl(ports[i])}`,
      `--advertise-client-urls=${buildUrl(ports[i])}`,
      `--listen-peer-urls=${url}`,
      `--initial-advertise-peer-urls=${url}`,
      `--initial-cluster=${initialCluster}`,
      '--logger=zap',
      '--log-level=error',
    ];
    return new ServerProcess(program, flags);
  });
  let leader: Promise<number> | undefined;
  const waitForLeader = (): Promise<number> => {
    leader ??= eventually('etcd has a leader', () => findLeader(ports));
    return leader;
  };
  return {
    connect: async () => connectTo(await waitForLeader()),
    async listMembers() {
      const leaderPort = await waitForLeader();
      const members = ports.map((port, i) => ({ port, pid: servers[i]?.pid }));
      const followers = members.filter(({ port }) => port !== leaderPort);
      return [...members.filter(({ port }) => port === leaderPort), ...followers];
    },
    async stop() {
      await Promise.all(servers.map((server) => server.kill()));
      rmSync(folder, { recursive: true });
    },
  };
}

/** Returns the leader's client port, or 0 if there is no leader, which makes `eventually` retry. */
async function findLeader(ports: readonly number[]): Promise<number> {
  const metrics = await Promise.all(
    ports.map(async (port) => (await fetch(`${buildUrl(port)}/metrics`)).text()),
  );
  return ports.find((_, i) => metrics[i]?.includes('\netcd_server_is_leader 1')) ?? 0;
}

function connectTo(port: number): LeaderConnection {
  const grpc = new GrpcClient(port);
  return {
    set: (key, json) =>
      grpc.call('/etcdserverpb.KV/Put', encodeField(KEY_FIELD, key) + encodeField(VALUE_FIELD, json)),
    get: (key) => grpc.call('/etcdserverpb.KV/Range', encodeField(KEY_FIELD, key)),
    close: () => grpc.close(),
  };
}
