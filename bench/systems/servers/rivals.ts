import { spawnSync } from 'node:child_process';
import { findProgram } from '../../../test/tools/programs.ts';
import { startEtcd } from '../../scenarios/leader/etcd.ts';
import type { Rival, Variant } from '../bench-peer.ts';
import { createRedisGroup } from './redis.ts';
import type { ServerGroup } from './server-process.ts';

interface RivalServer {
  readonly program: string;
  readonly debianPackage: string;
  readonly start: (program: string, folder: string) => ServerGroup | Promise<ServerGroup>;
}

const REDIS = { program: 'redis-server', debianPackage: 'redis-server', start: createRedisGroup };

export const RIVALS: Readonly<Record<Rival, RivalServer>> = {
  redis: REDIS,
  'redis-auto': REDIS,
  'redis-tuned': REDIS,
  'redis-everysec': { ...REDIS, start: (program, folder) => createRedisGroup(program, folder, 'everysec') },
  nats: {
    program: 'nats-server',
    debianPackage: 'nats-server',
    start: async (program, folder) => (await import('./nats.ts')).startNatsGroup(program, folder),
  },
  etcd: { program: 'etcd', debianPackage: 'etcd-server', start: startEtcdGroup },
};

export const isRival = (variant: Variant): variant is Rival => variant in RIVALS;

/** Returns the path of a rival's server, or its bare name if the server is not installed. */
export const locateServer = (rival: Rival): string =>
  findProgram(RIVALS[rival].program) ?? RIVALS[rival].program;

/** Returns `undefined` if the server is not installed. */
export function getServerVersion(rival: Rival): string | undefined {
  const { status, stdout } = spawnSync(locateServer(rival), ['--version'], { encoding: 'utf8' });
  if (status !== 0) return undefined;
  return /\d+\.\d+\.\d+/.exec(stdout)?.[0] ?? 'unknown';
}

/** Returns `undefined` for a variant that runs inside the peer processes. */
export const startServers = async (variant: Variant, folder: string): Promise<ServerGroup | undefined> =>
  isRival(variant) ? RIVALS[variant].start(locateServer(variant), folder) : undefined;

async function startEtcdGroup(program: string, folder: string): Promise<ServerGroup> {
  const cluster = await startEtcd(program, folder);
  return {
    async start(position) {
      const members = await cluster.listMembers();
      return members[position] ?? { port: 0 };
    },
    close: () => cluster.stop(),
  };
}
