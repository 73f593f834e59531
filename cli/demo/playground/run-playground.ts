import { configFromEnv } from '../../../src/config/load-config.ts';
import { RumeurError } from '../../../src/model/base/errors.ts';
import { colors } from '../../format/colors.ts';
import { print } from '../../output.ts';
import { PROGRAM_NAME } from '../../program-name.ts';
import type { DemoCluster } from '../demo-cluster.ts';
import { PlaygroundController } from './controller.ts';
import { addOperations, writeEvents } from './operations.ts';
import { buildPlan } from './topology.ts';

export interface PlaygroundOptions {
  readonly ports: readonly number[];
  readonly json: boolean;
  /** The value of `--data`. */
  readonly dataFolder: string | undefined;
  /** Whether to add a sharded bucket, scheduled backups and a connector. */
  readonly hasOperations: boolean;
}

/**
 * Runs the playground until Ctrl-C. In the playground, the user can break links and stop peers.
 * @returns the exit code
 */
export function runPlayground(cluster: DemoCluster, options: PlaygroundOptions): Promise<number> {
  const scenario = async (onError: (error: Error) => void): Promise<void> => {
    const basicPlan = buildPlan(options.ports, cluster.folder, readAllowedOrigins());
    const plan = options.hasOperations ? addOperations(basicPlan, cluster.folder) : basicPlan;
    const onAllExited = (): void => {
      const hint = 'restart the demo';
      onError(new RumeurError('PEER_UNREACHABLE', 'all peers of the demo have exited', { hint }));
    };
    const controller = new PlaygroundController(cluster, plan, onAllExited);
    await controller.open();
    const peers = controller.peers.map(({ name, url, pid }) => ({ name, url, pid }));
    const ready = { ready: true, url: peers[0]?.url, peers, data: cluster.folder };
    if (options.hasOperations && ready.url !== undefined) await writeEvents(cluster, ready.url);
    await print(options.json ? `${JSON.stringify(ready)}\n` : formatInstructions(ready.url, options));
  };
  // The playground has no end of its own, so this promise settles only if it fails.
  const runUntilFailure = (): Promise<never> =>
    new Promise((_resolve, reject) => {
      scenario(reject).catch(reject);
    });
  return cluster.run(runUntilFailure);
}

/**
 * The playground has no authentication, so it allows only the pages that the user names. It ignores the
 * other config variables, which could expose it to the network or change its layout.
 * @throws RumeurError `CONFIG_INVALID` if an entry is not an origin
 */
function readAllowedOrigins(): readonly string[] {
  const { RUMEUR_ALLOWED_ORIGINS } = process.env;
  // A config is valid only with a port.
  const config = configFromEnv({ RUMEUR_PORT: '0', RUMEUR_ALLOWED_ORIGINS });
  return config.allowedOrigins ?? [];
}

function formatInstructions(
  url: string | undefined,
  { ports, dataFolder, hasOperations }: PlaygroundOptions,
): string {
  const operations = hasOperations
    ? 'The Network page shows the backups and the connector. For the shards, open Data, events, Placement.'
    : `To see shards, backups and a connector, run "${PROGRAM_NAME} demo --scenario operations" instead.`;
  const subject = ports.length === 1 ? 'One peer is' : `${ports.length} peers are`;
  const dataNote = dataFolder === undefined ? ' and removes its data' : `; its data stays in ${dataFolder}`;
  return `${subject} running. Open

  ${colors.bold(url ?? '')}

or type in another terminal:

  ${PROGRAM_NAME} --url ${ports[0]} set city Lyon
  ${PROGRAM_NAME} --url ${ports.at(-1)} get city
  ${PROGRAM_NAME} help fault

${operations}
To connect from your own web page, restart with its origin in RUMEUR_ALLOWED_ORIGINS.
Ctrl-C ends the demo${dataNote}.
`;
}
