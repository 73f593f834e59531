import type { CommandModule } from '../command.js';
import { waitForShutdown } from '../shutdown.js';
import { printDiagnostic, print } from '../output.js';
import { isSecure } from '../../src/config/security-mode.js';

export const command: CommandModule = {
  usage: {
    arguments: [],
    details: `Prints one line when it is ready, ready <name> <url> <peer id>, and runs until Ctrl-C or SIGTERM,
which flush and say goodbye to the other peers; a second Ctrl-C ends it at once. The log goes to
stderr. What RUMEUR_* variables say counts more than the config; where they name a port no config is needed, and
rumeur.json in the working directory need not be named.`,
    examples: ['config1 start', 'configs/config1.json start --json', 'start'],
  },

  async run({ session }) {
    // From the beginning: a Ctrl-C may come while the peer still opens.
    const stopped = waitForShutdown();
    // Loaded step by step: the help needs none of it, and a mistake in the config is told before the rest is there.
    const { EnvironmentOverrides } = await import('../../src/config/environment.js');
    for (const warning of new EnvironmentOverrides(process.env, false).warnings)
      printDiagnostic(`warning: ${warning}`);
    const config = await session.config();
    const { Peer } = await import('../../src/index.js');
    const peer = await Peer.open(config);
    const { name, url, id } = peer;
    if (isSecure(config))
      await (await import('../security/startup-banner.js')).logStartupBanner(config, peer.port, session.self);
    await print(
      session.json ? `${JSON.stringify({ ready: true, name, url, id })}\n` : `ready ${name} ${url} ${id}\n`,
    );
    await stopped;
    await peer.close();
    return undefined;
  },
};
