import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { listProcesses } from '../../cli/lock/process-table.ts';
import { sendSignal } from '../../cli/lock/process-tree.ts';
import { eventually } from './eventually.ts';
import type { Cluster, TestPeer } from './test-peer.ts';
import { findFreePorts } from './ports.ts';

/** Starts a peer that is the only voter of its bucket `default`. */
export async function startLoneLeader(cluster: Cluster): Promise<TestPeer> {
  const [port = 0] = await findFreePorts(1);
  const buckets = { default: { policy: 'leader', voters: [port] } } as const;
  const peer = await cluster.start('leader', { port, buckets });
  await eventually('the peer is the leader', () => peer.set('ready', true));
  return peer;
}

/** The source of a process that ignores SIGTERM. It exits after a minute in case a test fails to kill it. */
const STEP = `process.on('SIGTERM', () => {}); process.on('SIGHUP', () => {});
require('fs').appendFileSync(process.argv[2], process.pid + '\\n'); setTimeout(() => {}, 60000);`;

/** The source of a process that spawns a daemon and exits. The daemon keeps running in its own session. */
const DAEMONIZE = `require('child_process')
.spawn(process.execPath, ['step.cjs', process.argv[2]], { detached: true, stdio: 'ignore' }).unref();`;

/**
 * A shell script that starts three processes: a normal child, a child with an empty environment, and a
 * daemon.
 */
export class LockedJob {
  /** The script's file name, relative to the folder. */
  readonly script: string;
  readonly #pidFile: string;

  /** @param ending the script's last command */
  constructor(folder: string, name: string, ending = 'wait') {
    const node = JSON.stringify(process.execPath);
    const pids = `${name}.pids`;
    this.script = `${name}.sh`;
    this.#pidFile = join(folder, pids);
    writeFileSync(join(folder, 'step.cjs'), STEP);
    writeFileSync(join(folder, 'daemonize.cjs'), DAEMONIZE);
    const step = `${node} step.cjs ${pids} >/dev/null 2>&1 &`;
    const lines = [step, `env -i ${step}`, `${node} daemonize.cjs ${pids}`, ending];
    writeFileSync(join(folder, this.script), `${lines.join('\n')}\n`);
  }

  async started(): Promise<void> {
    await eventually('all descendants run', () => this.running().length === 3);
  }

  /** Returns the pids of the script's processes that are still running. */
  running(): number[] {
    if (!existsSync(this.#pidFile)) return [];
    const pids = readFileSync(this.#pidFile, 'utf8').split('\n').map(Number);
    const processes = listProcesses() ?? [];
    return processes.map(({ pid }) => pid).filter((pid) => pids.includes(pid));
  }

  kill(): void {
    for (const pid of this.running()) sendSignal(pid, 'SIGKILL');
  }
}
