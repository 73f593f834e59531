import { getArgument, type CommandModule } from '../command.js';
import { printDiagnostic, print } from '../output.js';
import type { Config } from '../../src/config/config.js';

export const command: CommandModule = {
  usage: {
    arguments: [['<peer>', 'the address, name, id or fingerprint of the other peer, as getPeers shows them']],
    options: [['--evict']],
    details: `Prints OK: the link is closed, the address forgotten, and both address and id are kept out, also
when other peers or a dial bring them back, until addPeer. Deletes are remembered until every peer has
them on its disk; --evict says that nobody need wait for this one. That holds at all peers: they keep
its id out until somebody adds it again. A new peer at its address, with an id of its own, may come.
In a secure cluster only --evict ends a membership: all peers cut that key, and it never comes back.`,
    examples: ['config1 removePeer localhost:3004', 'config1 removePeer V1StGXR8_Z5jdHi6B-myT --evict'],
  },

  async run(context) {
    const { session } = context;
    const peer = getArgument(context, 0);
    const client = await session.connect();
    const evict = context.options['evict'] === true;
    await client.call('removePeer', peer, evict ? { evict } : {});
    const json = { removed: peer, ...(evict ? { evicted: true } : {}) };
    await print(session.json ? `${JSON.stringify(json)}\n` : 'OK\n');
    if (client.url.startsWith('https:')) printReminder(evict, (await session.target()).secureConfig);
    return undefined;
  },
};

/** Of the ways in that are left to it. @param config `undefined` from afar */
function printReminder(isEvicted: boolean, config: Config | undefined): void {
  if (!isEvicted)
    return printDiagnostic('a member stays one, and goes on through the others: --evict ends that');
  printDiagnostic('members and tokens that it has made stay: look at getPeers and token list');
  if (!config || config.cluster.secretFile !== undefined)
    printDiagnostic(
      'if it has the secret of a cluster.secretFile, it can come again with a new key: change that at all peers',
    );
  if (!config || config.tls.caFile !== undefined)
    printDiagnostic(
      'if it has a certificate of a tls.caFile, it can come again with a new key: change the CA at all peers',
    );
  if (config?.security.mode === 'permissive')
    printDiagnostic('while security.mode is "permissive", it can come again without a key');
}
