import { setTimeout as pause } from 'node:timers/promises';
import type { Connection } from '../../src/client/connection.js';
import type { PeerInfo } from '../../src/contract/schemas/status.js';
import { isSameAddress } from '../../src/model/base/address-checks.js';
import { parseAddedPeer } from '../../src/config/dns-peers.js';
import { getArgument, type CommandModule } from '../command.js';
import { print, printDiagnostic } from '../output.js';

/** The command checks the new link this often, and this many times. */
const CHECK_INTERVAL_MS = 50;
const MAX_CHECKS = 100;

export const command: CommandModule = {
  usage: {
    arguments: [['<url>', 'a URL, host:port, or the port of a peer on the same machine']],
    details: `Prints OK. The peer connects to the address as soon as it is reachable, and remembers it across
      restarts. Also undoes an earlier removePeer. Without --json, warns if the first attempts to connect fail.`,
    examples: ['config1 addPeer localhost:3004', 'config1 addPeer http://10.0.0.7:3001'],
  },

  async run(context) {
    const { session } = context;
    const url = parseAddedPeer(getArgument(context, 0));
    const client = await session.connect();
    await client.call('addPeer', url, {});
    await print(session.json ? `${JSON.stringify({ url })}\n` : 'OK\n');
    if (!session.json && !(await waitForLink(client, url)))
      printDiagnostic(`${url} is not connected yet; the peer keeps trying, and getPeers shows the state`);
    return undefined;
  },
};

async function waitForLink(client: Connection, url: string): Promise<boolean> {
  for (let checks = 0; checks < MAX_CHECKS; checks++) {
    const peers = (await client.call('getPeers', {})).value as readonly PeerInfo[];
    // The address is not listed if it turned out to belong to a peer that is listed under another one.
    const { state = 'connected' } =
      peers.find((peer) => peer.url !== null && isSameAddress(peer.url, url)) ?? {};
    if (state === 'connected' || state === 'down') return state === 'connected';
    await pause(CHECK_INTERVAL_MS);
  }
  return false;
}
