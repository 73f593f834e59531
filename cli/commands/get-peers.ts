import { formatLabels } from '../../src/model/placement/selectors.ts';
import { formatCompleteUpTo } from '../../src/reporting/format-completeness.ts';
import type { CommandModule } from '../command.ts';
import { formatName, print } from '../output.ts';
import { formatPeerState, formatTable, type TableCell } from '../format/table.ts';
import { formatLinkFailure } from '../format/link-failure.ts';
import { isUnencrypted } from '../format/security.ts';
import type { PeerInfo } from '../../src/contract/schemas/status.ts';

/** A longer table ends with the number of peers in each state. */
const MAX_UNCOUNTED_PEERS = 12;

export const command: CommandModule = {
  usage: {
    arguments: [],
    details: `Prints each peer's address, id, name, state, round-trip time and labels, and for a member the
      time up to which this peer has all its writes. The state is connected, connecting, suspect, down, or
      alive (running without a link to this peer). A secure cluster adds the fingerprints. The cause and the
      fix of each failed link follow the table.`,
    examples: ['config1 getPeers', 'config1 members --json'],
  },

  async run({ cliSession }) {
    const client = await cliSession.connect();
    const { value: peers } = await client.call('getPeers', {});
    if (cliSession.json) {
      await print(`${JSON.stringify(peers)}\n`);
      return undefined;
    }

    const hasKeys = client.url.startsWith('https:') || peers.some(({ fingerprint }) => fingerprint);
    await print(formatPeers(peers, hasKeys));
    if (peers.length > MAX_UNCOUNTED_PEERS) await print(formatCounts(peers));
    for (const { url, name, failure } of peers) {
      if (failure) {
        await print(`${formatName(url ?? name ?? '-')}: ${formatLinkFailure(failure, cliSession.command)}\n`);
      }
    }
    return undefined;
  },
};

function formatPeers(peers: readonly PeerInfo[], hasKeys: boolean): string {
  const columns: Record<string, (peer: PeerInfo) => TableCell> = {
    url: formatUrl,
    id: ({ id }) => id ?? '-',
    name: ({ name }) => name ?? '-',
    state: ({ state }) => formatPeerState(state),
    'round trip': ({ rttMs }) => (rttMs === null ? '-' : `${rttMs.toFixed(1)} ms`),
  };
  if (peers.some(({ completeUpTo }) => completeUpTo !== undefined)) {
    columns['complete up to'] = ({ completeUpTo }) => formatCompleteUpTo(completeUpTo);
  }
  if (hasKeys) columns['fingerprint'] = formatFingerprint;
  if (peers.some(({ labels }) => labels)) {
    columns['labels'] = ({ labels }) => formatLabels(labels).join(' ') || '-';
  }
  const formats = Object.values(columns);
  const rows = peers.map((peer) => formats.map((format) => format(peer)));
  return formatTable(Object.keys(columns), rows);
}

function formatCounts(peers: readonly PeerInfo[]): string {
  const states = [...new Set(peers.map(({ state }) => state))].sort();
  const counts = states.map((state) => `${peers.filter((peer) => peer.state === state).length} ${state}`);
  return `${peers.length} other peers: ${counts.join(', ')}\n`;
}

function formatUrl({ url, temporary }: PeerInfo): string {
  if (url !== null) return url;
  return temporary ? '(temporary)' : '-';
}

function formatFingerprint(peer: PeerInfo): string {
  if (isUnencrypted(peer)) return 'not encrypted';
  return peer.fingerprint ?? '-';
}
