import { formatLabels } from '../../src/model/placement/selectors.js';
import type { CommandModule } from '../command.js';
import { formatName, print } from '../output.js';
import { formatPeerState, formatTable } from '../format/table.js';
import { formatLinkFailure } from '../format/link-failure.js';
import { isUnencrypted } from '../format/security.js';

export const command: CommandModule = {
  usage: {
    arguments: [],
    details: `Prints each peer's address, id, name, state, round-trip time and labels. The state is
      connected, connecting, suspect (not responding, or link lost), down (suspect for a long time, and no other peer has
      heard from it) or alive (not linked in a partial view, and not reported down). In a secure cluster, the
      table also shows each member's fingerprint, or that the link is not encrypted. It shows the roles if
      any peer is not an admin. The cause and the fix of each failed link follow the table.`,
    examples: ['config1 getPeers', 'config1 members --json'],
  },

  async run({ session }) {
    const client = await session.connect();
    const { value } = await client.call('getPeers', {});
    if (session.json) {
      await print(`${JSON.stringify(value)}\n`);
      return undefined;
    }
    const peers = value;
    const hasKeys = client.url.startsWith('https:') || peers.some(({ fingerprint }) => fingerprint);
    const hasLabels = peers.some(({ labels }) => labels);
    const hasRoles = peers.some(({ peerRole }) => peerRole);
    const rows = peers.map((peer) => [
      peer.url ?? (peer.temporary ? '(temporary)' : '-'),
      peer.id ?? '-',
      peer.name ?? '-',
      formatPeerState(peer.state),
      peer.rttMs === null ? '-' : `${peer.rttMs.toFixed(1)} ms`,
      ...(hasKeys ? [peer.fingerprint ?? (isUnencrypted(peer) ? 'not encrypted' : '-')] : []),
      ...(hasRoles ? [peer.peerRole ?? (peer.id === null ? '-' : 'admin')] : []),
      ...(hasLabels ? [formatLabels(peer.labels).join(' ') || '-'] : []),
    ]);
    const optional = [
      ...(hasKeys ? ['fingerprint'] : []),
      ...(hasRoles ? ['role'] : []),
      ...(hasLabels ? ['labels'] : []),
    ];
    await print(formatTable(['url', 'id', 'name', 'state', 'round trip', ...optional], rows));
    for (const { url, name, failure } of peers) {
      if (failure) {
        await print(`${formatName(url ?? name ?? '-')}: ${formatLinkFailure(failure, session.command)}\n`);
      }
    }
    return undefined;
  },
};
