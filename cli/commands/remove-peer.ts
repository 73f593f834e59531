import { getArgument, type CommandModule } from '../command.ts';
import { formatName, printDiagnostic, printResult } from '../output.ts';
import type { Config } from '../../src/config/config.ts';

export const command: CommandModule = {
  usage: {
    arguments: [['<peer>', 'the address, name, id or fingerprint of the other peer, as getPeers shows them']],
    options: [['--evict']],
    details: `Closes the link, forgets the address, and prints OK. This peer refuses that peer
      until addPeer. Other peers at the same address, such as behind one router, can still connect.
      Tombstones are kept until every
      member has stored them; with --evict, the cluster stops waiting for the removed peer. An eviction applies at all peers, which
      block the id until it is added again. A new peer with a different id can still join from the same
      address. In a secure cluster, only --evict ends a membership: all peers then reject that key.
      A stolen key that joined before this peer can undo its eviction, so evict at your oldest peer. The command
      warns if the key is older. Unlike decommission, --evict also removes a peer that has the last copy of a bucket or shard.
      It then prints a warning that names the buckets and the remedy.`,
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
