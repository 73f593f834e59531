import { join } from 'node:path';
import { jetstream } from '@nats-io/jetstream';
import { Kvm } from '@nats-io/kv';
import { connect } from '@nats-io/transport-node';
import { eventually } from '../../../test/tools/eventually.ts';
import { findFreePorts } from '../../../test/tools/ports.ts';
import { NATS_BUCKET } from '../nats-peer.ts';
import { ServerProcess, type ServerGroup } from './server-process.ts';

const SERVERS = 3;
const PORTS_PER_SERVER = 3;
/** A cluster without a leader does not answer, so the benchmark repeats the request after this time. */
const CREATE_TIMEOUT_MS = 1000;

/** Starts three NATS servers with JetStream, and creates a bucket with file storage and three replicas. */
export async function startNatsGroup(program: string, folder: string): Promise<ServerGroup> {
  const ports = await findFreePorts(PORTS_PER_SERVER * SERVERS);
  const addresses = Array.from({ length: SERVERS }, (_, i) => {
    const [port = 0, monitorPort = 0, routePort = 0] = ports.slice(PORTS_PER_SERVER * i);
    return { name: `nats${i}`, port, monitorPort, route: `nats://127.0.0.1:${routePort}` };
  });
  const routes = addresses.map(({ route }) => route).join();
  const servers = addresses.map(
    ({ name, port, monitorPort, route }) =>
      new ServerProcess(program, [
        ...['--name', name, '--addr', '127.0.0.1', '--port', `${port}`, '--http_port', `${monitorPort}`],
        ...['--jetstream', '--store_dir', join(folder, name)],
        ...['--cluster_name', 'bench', '--cluster', route, '--routes', routes],
      ]),
  );
  const close = async (): Promise<void> => {
    await Promise.all(servers.map((server) => server.kill()));
  };
  try {
    const leader = await eventually('the NATS bucket has a leader', () => createBucket(ports[0] ?? 0), {
      withinMs: 60_000,
      everyMs: 100,
    });
    const leaders = addresses.filter(({ name }) => name === leader);
    const followers = addresses.filter(({ name }) => name !== leader);
    const byPosition = [...leaders, ...followers];
    return { start: (position) => Promise.resolve(byPosition[position] ?? { port: 0 }), close };
  } catch (error) {
    await close();
    throw error;
  }
}

/** Returns the name of the server that leads the bucket. */
async function createBucket(port: number): Promise<string | undefined> {
  const connection = await connect({ servers: `127.0.0.1:${port}` });
  try {
    const buckets = new Kvm(jetstream(connection, { timeout: CREATE_TIMEOUT_MS }));
    const bucket = await buckets.create(NATS_BUCKET, { replicas: SERVERS, history: 1 });
    return (await bucket.status()).streamInfo.cluster?.leader;
  } finally {
    await connection.close();
  }
}
