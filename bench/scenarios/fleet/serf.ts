import { execFile, execFileSync } from 'node:child_process';
import { promisify } from 'node:util';
import { eventually } from '../../../test/tools/eventually.ts';
import { SEED_COUNT } from '../../../test/tools/peer-fleet.ts';
import { findFreePorts } from '../../../test/tools/ports.ts';
import { ServerProcess } from '../../systems/servers/server-process.ts';
import { type FleetFigures, toIdleFigures } from './figures.ts';
import { measureIdle, readCpuMs, readResidentMiB } from './process-usage.ts';

/** The gossip about the joins ends within the first two windows. */
const IDLE_WINDOWS = 3;
const TIMEOUT_MS = 60_000;

export function readSerfVersion(program: string): string {
  const text = execFileSync(program, ['version'], { encoding: 'utf8' });
  return /\d+\.\d+\.\d+/.exec(text)?.[0] ?? 'unknown';
}

/** Measures Serf agents with default settings that join through three seeds. */
export async function measureSerf(
  program: string,
  size: number,
  progress: (text: string) => void,
): Promise<FleetFigures> {
  const addresses = (await findFreePorts(2 * size)).map((port) => `127.0.0.1:${port}`);
  const gossipAddresses = addresses.slice(0, size);
  const rpcAddresses = addresses.slice(size);
  const agents: ServerProcess[] = [];
  try {
    for (const [i, rpcAddress] of rpcAddresses.entries()) {
      const joins = gossipAddresses.slice(0, Math.min(i, SEED_COUNT)).map((seed) => `-join=${seed}`);
      const args = [`-node=agent${i}`, `-bind=${gossipAddresses[i]}`, `-rpc-addr=${rpcAddress}`, ...joins];
      agents.push(new ServerProcess(program, ['agent', ...args]));
      // An agent exits if no seed responds, so the agents start one at a time.
      await waitForMembers(program, rpcAddress, Math.min(i + 1, 2));
    }
    const pids = agents.flatMap(({ pid }) => pid ?? []);
    const startCpuMs = readCpuMs(pids);
    await waitForMembers(program, rpcAddresses[0] as string, size);
    const idle = await measureIdle(pids, IDLE_WINDOWS, progress);
    return { startCpuMs, ...toIdleFigures(idle), residentMiB: readResidentMiB(pids) };
  } finally {
    await Promise.all(agents.map((agent) => agent.kill()));
  }
}

async function waitForMembers(program: string, rpcAddress: string, count: number): Promise<void> {
  const args = ['members', '-status=alive', '-format=json', `-rpc-addr=${rpcAddress}`];
  const hasMembers = async (): Promise<boolean> => {
    const { stdout } = await promisify(execFile)(program, args);
    const { members } = JSON.parse(stdout) as { members: unknown[] };
    return members.length >= count;
  };
  await eventually(`the agent at ${rpcAddress} lists ${count} members`, hasMembers, { withinMs: TIMEOUT_MS });
}
