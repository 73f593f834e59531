import { MAX_DELAY_MS } from '../../src/contract/limits.ts';
import type { DemoTopology, DemoLink } from '../../src/contract/schemas/diagnostics.ts';
import { RumeurError } from '../../src/model/base/errors.ts';
import type { Connection } from '../../src/client/connection.ts';
import { type CommandModule, usageError, getArgument, getRestArguments, getTextOption } from '../command.ts';
import { parseDuration } from '../parse-duration.ts';
import { printResult } from '../output.ts';
import { LEADER_BUCKET } from '../demo/playground/topology.ts';
import type { Fault } from '../../src/contract/demo-fault.ts';

const LINK_FAULTS = ['cut', 'slow', 'heal'];
const PEER_FAULTS = ['stop', 'kill', 'start', 'kill-in-commit'];

export const command: CommandModule = {
  usage: {
    arguments: [
      ['<action>', 'cut, slow or heal links; stop, kill, kill-in-commit or start a peer'],
      ['[peer]', `a peer name, or "leader" for the current leader of the bucket ${LEADER_BUCKET}`],
      ['[other]', 'the other end of a link'],
    ],
    options: [['--by <time>', 'for slow: the delay added to each message, up to 2s (default: 100ms)']],
    choices: { '<action>': [...LINK_FAULTS, ...PEER_FAULTS] },
    details: `Name two peers to affect the link between them, one peer to affect all its links, or none to
      affect all links. heal removes both cuts and delays. kill sends SIGKILL. kill-in-commit sends it between
      the two phases of the next transaction that the peer coordinates across buckets. Any peer of a demo
      accepts this command, and prints the active faults.`,
    examples: [
      'config1 fault cut peer3',
      'config1 fault slow peer1 peer2 --by 500ms',
      'config1 fault heal',
      'config1 fault kill leader',
      'config1 fault kill-in-commit peer2',
    ],
  },

  async run(context) {
    const verb = getArgument(context, 0);
    const words = getRestArguments(context, 1);
    const isPeerFault = PEER_FAULTS.includes(verb);
    if (!isPeerFault && !LINK_FAULTS.includes(verb)) {
      throw usageError(
        'fault',
        `action must be one of ${[...LINK_FAULTS, ...PEER_FAULTS].join(', ')}, got ${JSON.stringify(verb)}`,
      );
    }
    if (isPeerFault && words.length !== 1) {
      throw usageError('fault', `the "${verb}" fault requires exactly one peer`);
    }
    const delay = parseDelay(verb, getTextOption(context, 'by'));
    const client = await context.cliSession.connect();
    const [peer, other] = await Promise.all(words.map((word) => resolvePeerName(client, word)));
    const subject = isPeerFault ? { peer } : { links: await resolveLinks(client, peer, other) };
    // The peer validates the combination of fields.
    const demo = await injectFault(client, { do: verb, ...subject, ...delay } as Fault);
    await printResult(context.cliSession, demo, `${formatTopology(demo)}\n`);
    return undefined;
  },
};

const injectFault = async (client: Connection, fault: Fault): Promise<DemoTopology> =>
  (await client.call('fault', fault, {})).value;

function parseDelay(verb: string, by: string | undefined): { delayMs?: number } {
  if (verb !== 'slow') {
    if (by === undefined) return {};
    throw usageError('fault', '--by can only be used with the "slow" fault');
  }
  const delayMs = parseDuration(by ?? '100ms');
  if (delayMs === undefined || delayMs > MAX_DELAY_MS) {
    throw usageError(
      'fault',
      `--by must be a duration up to ${MAX_DELAY_MS}ms, such as 100ms, got ${JSON.stringify(by)}`,
    );
  }
  return { delayMs };
}

/**
 * Resolves the word `leader` to the name of the current leader. Queries all peers, because a single follower
 * may still report a leader that has failed.
 */
async function resolvePeerName(client: Connection, word: string): Promise<string> {
  if (word !== 'leader') return word;
  const { peers, demo } = (await client.call('clusterStatus', {})).value;
  const leader = peers.find(({ status }) => status?.buckets[LEADER_BUCKET]?.leadership?.role === 'leader');
  if (leader) return leader.name;
  // Outside a demo, the peer rejects the fault with a more useful error.
  if (!demo) return word;
  throw new RumeurError('NOT_FOUND', `bucket ${LEADER_BUCKET} has no leader`, {
    hint: 'name a peer, or try again',
  });
}

async function resolveLinks(
  client: Connection,
  peer?: string,
  other?: string,
): Promise<DemoLink['ends'][] | undefined> {
  if (peer === undefined) return undefined;
  if (other !== undefined) return [[peer, other]];
  // Fetch the topology by sending a `heal` request with an empty list of links, which changes nothing.
  const { peers, links } = await injectFault(client, { do: 'heal', links: [] });
  const names = peers.map(({ name }) => name);
  if (names.includes(peer)) return links.map(({ ends }) => ends).filter((ends) => ends.includes(peer));
  throw new RumeurError('NOT_FOUND', `this demo has no peer ${JSON.stringify(peer)}`, {
    hint: `its peers are ${names.join(', ')}`,
  });
}

/** Formats the active faults, for example `killed: peer2; cut: peer1-peer3, peer2-peer3`. */
function formatTopology({ peers, links }: DemoTopology): string {
  const faults = new Map<string, string[]>();
  const add = (fault: string, target: string): void => {
    faults.getOrInsertComputed(fault, () => []).push(target);
  };
  for (const { name, state, killInCommit } of peers) {
    if (state !== 'running') add(state, name);
    else if (killInCommit) add('kill in commit', name);
  }
  for (const { ends, cut, delayMs } of links) {
    const link = ends.join('-');
    if (cut) add('cut', link);
    else if (delayMs > 0) add(`${delayMs} ms slower`, link);
  }
  if (faults.size === 0) return 'no active faults';
  const parts = [...faults].map(([fault, targets]) => `${fault}: ${targets.join(', ')}`);
  return parts.join('; ');
}
