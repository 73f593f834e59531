import { once } from 'node:events';
import { mkdirSync } from 'node:fs';
import { connect } from 'node:net';
import { join } from 'node:path';
import { eventually } from '../../../test/tools/eventually.ts';
import { findFreePorts } from '../../../test/tools/ports.ts';
import { ServerProcess, type ServerGroup } from './server-process.ts';

const SETTINGS = {
  bind: '127.0.0.1',
  appendonly: 'yes',
  // The AOF makes snapshots unnecessary.
  save: '',
  // By default, a primary waits five seconds for more replicas before it starts a full sync.
  'repl-diskless-sync-delay': '0',
  // By default, a replica ignores SIGTERM while it writes its first AOF.
  'shutdown-on-sigterm': 'force',
};

/** Returns a group of Redis servers. Each starts as a primary, and its client makes it a replica. */
export function createRedisGroup(program: string, folder: string, appendfsync = 'always'): ServerGroup {
  const servers: ServerProcess[] = [];
  return {
    async start(position) {
      const [port = 0] = await findFreePorts(1);
      const dir = join(folder, `redis${position}`);
      mkdirSync(dir, { recursive: true });
      const settings = Object.entries({ ...SETTINGS, appendfsync, dir, port: String(port) });
      servers[position] = new ServerProcess(
        program,
        settings.flatMap(([name, value]) => [`--${name}`, value]),
      );
      await eventually('Redis listens', () => probe(port), { everyMs: 2 });
      return { port, pid: servers[position].pid };
    },
    stop: async (position) => servers[position]?.kill('SIGTERM'),
    // SIGTERM also ends the child processes that rewrite the AOF. Replicas go first, because a primary waits
    // for its replicas.
    async close() {
      for (const server of [...servers].reverse()) await server.kill('SIGTERM');
    },
  };
}

async function probe(port: number): Promise<true> {
  const socket = connect(port, '127.0.0.1');
  await once(socket, 'connect');
  socket.destroy();
  return true;
}
