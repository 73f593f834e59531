import { RumeurError } from '../../src/model/base/errors.ts';
import {
  type CommandContext,
  type CommandModule,
  usageError,
  getTextOption,
  parseInteger,
} from '../command.ts';
import { DemoCluster } from '../demo/demo-cluster.ts';
import { FIRST_DEMO_PORT, MAX_DEMO_PEERS } from '../../src/model/base/demo-cluster.ts';
import { findFreePorts } from '../free-ports.ts';
import { MAX_PORT } from '../../src/model/base/addresses.ts';

const PLAYGROUND = { defaultPeers: 3, firstPort: FIRST_DEMO_PORT };
const LEADER_DEMO = { peers: 3, firstPort: 4001 };
/** `allRecords` is more than the data set has. */
const RECOVERY_DEMO = { peers: 4, firstPort: 0, allRecords: 1e9, defaultSeconds: 120, maxSeconds: 86_400 };

/** The arguments and options that each scenario accepts. */
const ACCEPTED = new Map([
  ['playground', ['scenario', 'n', 'port', 'data', 'json']],
  ['recovery', ['scenario', 'port', 'records', 'within']],
  ['leader', ['scenario', 'port']],
  ['operations', ['scenario', 'port', 'json']],
]);

export const command: CommandModule = {
  usage: {
    arguments: [['[n]', `playground: number of peers, up to ${MAX_DEMO_PEERS} (default: 3)`]],
    options: [
      ['--scenario <name>', 'playground, recovery, leader or operations (default: playground)'],
      [
        '--port <first>',
        'port of the first peer; 0 picks free ports (default: 3001, recovery 0, leader 4001)',
      ],
      [
        '--data <folder>',
        'playground: keep the data in this folder, to reuse it with the same number of peers',
      ],
      ['--records <n>', 'recovery: import at most this many cities (default: all)'],
      ['--within <seconds>', 'recovery: how long the peers may take to converge (default: 120)'],
      ['--config <config>', 'run the peer of this config instead of a scenario; may be repeated', 'repeated'],
    ],
    choices: { '--scenario': [...ACCEPTED.keys()] },
    details: `Runs each peer in its own process, until Ctrl-C. The playground has a bucket of each policy, and
      takes faults from the console or the fault command. With more than five peers, each has three or four
      links, and only the first three have the leader bucket. "operations" adds a sharded bucket, backups and
      a connector. "recovery" imports real data, kills, adds and restarts peers, and checks that all converge.
      "leader" runs three voters, which you stop and start from the keyboard.`,
    examples: [
      'demo',
      'demo 8',
      'demo --port 0 --json',
      'demo --scenario leader',
      'demo --config config1 --config config2',
    ],
  },

  async run(context) {
    try {
      return await runDemo(context);
    } catch (error) {
      if (!(error instanceof RumeurError) || error.code !== 'IN_USE') throw error;
      const hint =
        'another demo or peer may be running. Stop it, or pass different values for --port and --data (--port 0 picks free ports)';
      throw new RumeurError('IN_USE', error.message, { hint, cause: error });
    }
  },
};

interface IntegerRange {
  readonly fallback: number;
  readonly min: number;
  readonly max: number;
}

async function runDemo(context: CommandContext): Promise<number> {
  const settings: Record<string, unknown> = { ...context.options, n: context.arguments[0] };
  const configs = settings['config'] as string[] | undefined;
  const scenario = getTextOption(context, 'scenario') ?? 'playground';
  const accepted = configs ? ['config'] : ACCEPTED.get(scenario);
  if (!accepted) throw usageError('demo', `--scenario must be one of ${[...ACCEPTED.keys()].join(', ')}`);
  const extra = Object.keys(settings).find(
    (name) => settings[name] !== undefined && !accepted.includes(name),
  );
  const label = (name: string): string => (name === 'n' ? name : `--${name}`);
  if (extra !== undefined) {
    const mode = configs ? '--config' : `--scenario ${scenario}`;
    throw usageError('demo', `${label(extra)} cannot be used with ${mode}`);
  }

  const parseSetting = (name: string, { fallback, min, max }: IntegerRange): number =>
    parseInteger('demo', label(name), settings[name] ?? String(fallback), min, max);
  const findPorts = (count: number, defaultPort: number): Promise<number[]> => {
    const maxFirstPort = MAX_PORT - count + 1;
    const firstPort = parseSetting('port', { fallback: defaultPort, min: 0, max: maxFirstPort });
    return findFreePorts(count, firstPort);
  };
  const dataFolder = getTextOption(context, 'data');
  const cluster = new DemoCluster(dataFolder);

  if (configs) {
    const { runPeersFromConfigs } = await import('../demo/run-peers-from-configs.ts');
    return runPeersFromConfigs(cluster, configs);
  }
  if (scenario === 'leader') {
    const { runInteractiveLeaderDemo } = await import('../demo/interactive-leader-demo.ts');
    return runInteractiveLeaderDemo(cluster, await findPorts(LEADER_DEMO.peers, LEADER_DEMO.firstPort));
  }
  if (scenario === 'recovery') {
    const { peers, firstPort, allRecords, defaultSeconds, maxSeconds } = RECOVERY_DEMO;
    const { runRecoveryScenario } = await import('../demo/recovery/scenario.ts');
    return runRecoveryScenario(cluster, {
      maxRecords: parseSetting('records', { fallback: allRecords, min: 1, max: allRecords }),
      syncTimeoutMs: 1000 * parseSetting('within', { fallback: defaultSeconds, min: 1, max: maxSeconds }),
      ports: await findPorts(peers, firstPort),
    });
  }
  const peerCount = parseSetting('n', { fallback: PLAYGROUND.defaultPeers, min: 1, max: MAX_DEMO_PEERS });
  const ports = await findPorts(peerCount, PLAYGROUND.firstPort);
  const hasOperations = scenario === 'operations';
  const { runPlayground } = await import('../demo/playground/run-playground.ts');
  return runPlayground(cluster, { ports, json: context.cliSession.json, dataFolder, hasOperations });
}
