import { type CommandModule, getTextOption } from '../command.ts';
import { startDiskWatchdog } from '../disk-watchdog.ts';
import { formatFix } from '../format/link-failure.ts';
import { allowHandover, waitForShutdown } from '../shutdown.ts';
import { formatName, printDiagnostic, printResult } from '../output.ts';
import { isSecure } from '../../src/config/security-mode.ts';
import type { CommandLine } from '../../src/node/report-console-login.ts';
import type { CliSession } from '../cli-session.ts';
import { PROGRAM_NAME } from '../program-name.ts';
import type { CopyAnswer } from '../../src/model/copy-answers.ts';
import type { Config } from '../../src/config/config.ts';
import { STOP_DEMO_HINT } from '../../src/model/base/demo-cluster.ts';
import { RumeurError } from '../../src/model/base/errors.ts';
import { findOtherPeer } from '../find-other-peer.ts';
import { findDefaultConfig } from '../find-default-config.ts';
import { buildLocalUrl, findConfig } from '../target-peer.ts';

/** Another kind of program may have the port, and never answer. */
const PORT_PROBE_MS = 2_000;
/** The longest time that a peer spends on its clients before the handover starts. */
const MAX_DRAIN_MS = 5_000;

export const command: CommandModule = {
  usage: {
    arguments: [],
    options: [
      [
        '--if-copied <answer>',
        'what a copied data directory is: moved or restored (default: $RUMEUR_IF_COPIED)',
      ],
      [
        '--restore-from <source>',
        'rebuild a lost cluster from a backup file, a directory or s3://bucket/prefix (default: $RUMEUR_RESTORE_FROM)',
      ],
      [
        '--generation <name>',
        'with --restore-from: a new name separates this rebuild from earlier ones (default: $RUMEUR_GENERATION)',
      ],
    ],
    details: `Prints a line that starts with "ready <name> <url> <peer id>", and runs until Ctrl-C or SIGTERM.
      A second Ctrl-C exits immediately. Logs go to stderr. RUMEUR_* variables override the config, which you
      can omit if they set a port or rumeur.json exists. --restore-from needs an empty data directory, and may
      stay set afterwards. A temporary peer that cannot hand over its writes exits with code 5.`,
    examples: [
      'config1 start',
      'configs/config1.json start --json',
      'config1 start --restore-from backups/',
      'config1 start --if-copied moved',
      'start',
    ],
  },

  async run(context) {
    const { cliSession } = context;
    // Listen for signals first, because Ctrl-C may arrive while the peer is still opening.
    const stopped = waitForShutdown();
    // Import lazily: the help needs none of these modules, and config errors are reported sooner.
    const { EnvironmentOverrides } = await import('../../src/config/environment.ts');
    for (const warning of new EnvironmentOverrides(process.env, { isOnlySource: false }).warnings) {
      printDiagnostic(`warning: ${warning}`);
    }
    const config = await cliSession.config();
    startDiskWatchdog();
    if (config.temporary) allowHandover(MAX_DRAIN_MS + config.handoverTimeoutMs);
    const { toConfigInput } = await import('../../src/config/config.ts');
    const { Peer } = await import('../../src/index.ts');
    const { setFixFormat } = await import('../../src/runtime/logger.ts');
    const { leaveRoomForBuffers } = await import('../heap-growth.ts');
    setFixFormat((fix) => formatFix(fix, cliSession.self));
    const source = getTextOption(context, 'restoreFrom') ?? process.env['RUMEUR_RESTORE_FROM'];
    const generation = getTextOption(context, 'generation') ?? process.env['RUMEUR_GENERATION'];
    // `Peer.open` validates the answer.
    const ifCopied = (getTextOption(context, 'ifCopied') as CopyAnswer | undefined) ?? config.ifCopied;
    const commandLine = await describeCommandLine(cliSession, config);
    // One file can serve several peers that get their names from the environment.
    const configFile = process.env['RUMEUR_NAME'] ? undefined : findConfigFile(cliSession);
    const options = { restoreFrom: source === '' ? undefined : source, generation, commandLine, configFile };
    const peer = await Peer.open({ ...toConfigInput(config), ifCopied }, options).catch(
      async (error: unknown) => {
        throw await blameOtherPeer(error, config);
      },
    );
    leaveRoomForBuffers();
    const { name, id } = peer;
    // A secure peer serves both protocols on one port, but accepts remote clients only over TLS.
    const url = isSecure(config) ? peer.url.replace(/^http:/, 'https:') : peer.url;
    if (isSecure(config)) {
      const { logStartupBanner } = await import('../security/startup-banner.ts');
      await logStartupBanner(config, peer.port, cliSession.self);
    } else if (!config.log.writes) {
      await suggestWriteLog(config);
    }
    const note = isSecure(config) ? '' : ' (open the address for the console)';
    await printResult(cliSession, { ready: true, name, url, id }, `ready ${name} ${url} ${id}${note}\n`);
    await stopped;
    await peer.close();
    return undefined;
  },
};

/** Returns the absolute path of the file that `CliSession.config` loads, if any. */
function findConfigFile({ configArgument, options }: CliSession): string | undefined {
  const file = options.url === undefined ? (configArgument ?? findDefaultConfig()) : configArgument;
  return file === undefined ? undefined : findConfig(file);
}

/** Replaces the hint of a failed start if another peer has the port. */
async function blameOtherPeer(error: unknown, { name, host, port }: Config): Promise<unknown> {
  if (!(error instanceof RumeurError) || error.code !== 'IN_USE' || port === 0) return error;
  const { openConnection } = await import('../connection.ts');
  const connection = await openConnection(buildLocalUrl(host, port), PORT_PROBE_MS).catch(() => undefined);
  if (!connection) return error;
  const other = await findOtherPeer(connection, name);
  connection.close();
  if (!other) return error;
  const portHint = `the peer ${formatName(other.name)} has port ${port}: stop it, or choose another "port" in this config`;
  const hint = other.isDemo ? STOP_DEMO_HINT : portHint;
  return new RumeurError('IN_USE', error.message, { hint, cause: error });
}

async function describeCommandLine({ configArgument }: CliSession, config: Config): Promise<CommandLine> {
  if (!isSecure(config)) return { program: PROGRAM_NAME, loginCommand: undefined };
  const { findLoginCommand } = await import('../security/find-login-command.ts');
  return { program: PROGRAM_NAME, loginCommand: await findLoginCommand(configArgument, config) };
}

async function suggestWriteLog({ name, log }: Config): Promise<void> {
  const { createLogger } = await import('../../src/runtime/logger.ts');
  const logger = await createLogger(name, log);
  logger.info('to see each write here, add "log": { "writes": true } to the config');
}
