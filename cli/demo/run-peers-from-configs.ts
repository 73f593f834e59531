import { toRumeurError } from '../../src/model/base/errors.ts';
import { openConnection } from '../connection.ts';
import { colors } from '../format/colors.ts';
import { formatError, printDiagnostic } from '../output.ts';
import { PROGRAM_NAME } from '../program-name.ts';
import { findConfig } from '../target-peer.ts';
import type { DemoCluster } from './demo-cluster.ts';
import { formatLogLine } from './demo-process.ts';

const CONNECT_TIMEOUT_MS = 10_000;
const FOLDER_OR_EXTENSION = /^.*[/\\]|\.json$/gi;
const COLORS = [colors.cyan, colors.magenta, colors.yellow, colors.green, colors.blue, colors.red];

/**
 * Runs one peer per config file, all in one terminal. Each output line is prefixed with the name of the
 * peer's config. If one peer exits, the others are stopped.
 * @returns the exit code
 * @throws RumeurError `CONFIG_INVALID` if a config does not exist
 */
export function runPeersFromConfigs(cluster: DemoCluster, configs: readonly string[]): Promise<number> {
  const names = configs.map((config) => config.replace(FOLDER_OR_EXTENSION, ''));
  const width = Math.max(...names.map((name) => name.length));
  const peers = configs.map((config, i) => {
    const name = names[i] ?? config;
    const color = COLORS[i % COLORS.length] ?? colors.cyan;
    const prefix = color(`${name.padEnd(width)} |`);
    return cluster.add(name, {
      args: [findConfig(config), 'start'],
      onOutput: (line) => console.log(`${prefix} ${line}`),
      onLog: (line) => console.log(`${prefix} ${formatLogLine(line)}`),
      onExit: ({ code, description }) =>
        cluster.end(code === 0 ? 0 : 1, `${name} ${description}; stopping the others`),
    });
  });
  return cluster.run(async () => {
    const started = await Promise.all(peers.map((peer) => peer.start()));
    const ready = started.filter((peer) => peer !== undefined);
    try {
      for (const { url, id } of ready) {
        const otherIds = ready.filter((peer) => peer.id !== id).map((peer) => peer.id);
        await waitForLinks(cluster, url, otherIds);
      }
      if (!cluster.signal.aborted) console.log(formatInstructions(names));
    } catch (error) {
      if (!cluster.signal.aborted) printDiagnostic(formatError(toRumeurError(error)));
    }
  });
}

async function waitForLinks(cluster: DemoCluster, url: string, ids: readonly string[]): Promise<void> {
  const client = await openConnection(url, CONNECT_TIMEOUT_MS);
  try {
    await cluster.waitUntil(async () => {
      const { value: peers } = await client.call('getPeers', {});
      return ids.every((id) => peers.some((peer) => peer.id === id && peer.state === 'connected'));
    });
  } finally {
    client.close();
  }
}

function formatInstructions(names: readonly string[]): string {
  const isAlone = names.length === 1;
  const state = isAlone ? `${names[0]} is running` : `all ${names.length} peers are connected`;
  return `
${colors.bold(`${state}.`)} In another terminal, type for example:
  ${PROGRAM_NAME} ${names[0]} set city Lyon
  ${PROGRAM_NAME} ${names.at(-1)} get city
  ${PROGRAM_NAME} ${names.at(-1)} getPeers
  ${PROGRAM_NAME} --help
Ctrl-C stops ${isAlone ? 'the peer' : 'all peers'}.
`;
}
