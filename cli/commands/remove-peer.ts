import { getArgument, type CommandModule } from '../command.ts';
import { formatName, printDiagnostic, printResult } from '../output.ts';
import type { Config } from '../../src/config/config.ts';

export const command: CommandModule = {
  usage: {
    arguments: [['<peer>', 'the address, name, id or fingerprint of the other peer, as getPeers shows them']],
    options: [['--evict']],
    details: `This peer forgets the address, and refuses that id until addPeer. Other peers at the address can
      still connect. In a secure cluster, only --evict ends a membership. A stolen key that joined before this
      peer can undo its eviction, so evict at your oldest peer. Unlike decommission, --evict also removes the
      last copy of a bucket or shard. The command warns in both cases.`,
    examples: ['config1 removePeer localhost:3004', 'config1 removePeer V1StGXR8_Z5jdHi6B-myT --evict'],
  },

  async run(context) {
    const { cliSession } = context;
    const peer = getArgument(context, 0);
    const client = await cliSession.connect();
    const evict = context.options['evict'] === true;
    const { value: outcome } = await client.call('removePeer', peer, evict ? { evict } : {});
    const json = { removed: peer, ...(evict ? { evicted: true } : {}), ...outcome };
    await printResult(cliSession, json, 'OK\n');
    if (outcome) printDiagnostic(formatName(`warning: ${outcome.warning}`));
    const isSecure = client.url.startsWith('https:');
    if (isSecure) {
      const { secureConfig } = await cliSession.target();
      printReminder(evict, secureConfig);
    }
    return undefined;
  },
};

/**
 * Warns about the ways in which the removed peer could regain access.
 * @param config `undefined` for a remote peer
 */
function printReminder(isEvicted: boolean, config: Config | undefined): void {
  if (!isEvicted) {
    printDiagnostic(
      'the peer is still a member and replicates through other peers: use --evict to end its membership',
    );
    return;
  }
  printDiagnostic(
    'members and tokens created by the evicted peer stay valid: review getPeers and token list',
  );
  if (!config || config.cluster.secretFile !== undefined) {
    printDiagnostic(
      'if the evicted peer knows the secret in cluster.secretFile, it can rejoin with a new key: change the secret at all peers',
    );
  }
  if (!config || config.tls.caFile !== undefined) {
    printDiagnostic(
      'if the evicted peer has a certificate from tls.caFile, it can rejoin with a new key: change the CA at all peers',
    );
  }
  if (config?.security.mode === 'permissive') {
    printDiagnostic('while security.mode is "permissive", the evicted peer can rejoin without a key');
  }
}
