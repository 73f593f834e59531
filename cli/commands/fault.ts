import { MAX_DELAY_MS } from '../../src/contract/limits.js';
import type { DemoTopology, DemoLink, ClusterStatus } from '../../src/contract/schemas/diagnostics.js';
import { RumeurError } from '../../src/model/base/errors.js';
import type { Connection } from '../../src/client/connection.js';
import { type CommandModule, usageError, getArgument, getRestArguments, getTextOption } from '../command.js';
import { parseDuration } from '../format/units.js';
import { print } from '../output.js';
import { LEADER_BUCKET } from '../demo/playground/topology.js';

const LINK_FAULTS = ['cut', 'slow', 'heal'];
const PEER_FAULTS = ['stop', 'kill', 'start'];

export const command: CommandModule = {
  usage: {
    arguments: [
      ['<action>', 'cut, slow or heal links; stop, kill or start a peer'],
      ['[peer]', `its name, or leader for who leads ${LEADER_BUCKET} now`],
      ['[other]', 'the other end of a link'],
    ],
    options: [['--by <time>', 'with slow: what each message takes longer, up to 2s (default: 100ms)']],
    details: `Two peers mean the link between them, one peer all of its links, none all that there are. To heal ends both
cut and delay; kill is kill -9. Any peer of a demo may be asked, also behind a cut; a real peer refuses. Prints all that is
amiss afterwards.`,
    examples: [
      'config1 fault cut peer3',
      'config1 fault slow peer1 peer2 --by 500ms',
      'config1 fault heal',
      'config1 fault kill leader',
    ],
  },

  async run(context) {
    const [verb, words] = [getArgument(context, 0), getRestArguments(context, 1)];
    const isOfPeer = PEER_FAULTS.includes(verb);
    if (!isOfPeer && !LINK_FAULTS.includes(verb))
      throw usageError(
        'fault',
        `${JSON.stringify(verb)} is none of ${[...LINK_FAULTS, ...PEER_FAULTS].join(', ')}`,
      );
    if (isOfPeer && words.length !== 1) throw usageError('fault', `${verb} takes one peer`);
    const delay = parseDelay(verb, getTextOption(context, 'by'));
    const client = await context.session.connect();
    const [peer, other] = await Promise.all(words.map((word) => resolvePeerName(client, word)));
    const subject = isOfPeer ? { peer } : { links: await resolveLinks(client, peer, other) };
    const demo = await injectFault(client, { do: verb, ...subject, ...delay });
    await print(`${context.session.json ? JSON.stringify(demo) : formatTopology(demo)}\n`);
    return undefined;
  },
};

const injectFault = async (client: Connection, fault: object): Promise<DemoTopology> =>
  (await client.call('fault', fault, {})).value as DemoTopology;

function parseDelay(verb: string, by: string | undefined): { delayMs?: number } {
  if (verb !== 'slow' && by !== undefined) throw usageError('fault', '--by goes with slow');
  const delayMs = parseDuration(by ?? '100ms');
  if (delayMs === undefined || delayMs > MAX_DELAY_MS)
    throw usageError(
      'fault',
      `--by ${JSON.stringify(by)} is not a time up to ${MAX_DELAY_MS}ms, such as 100ms`,
    );
  return verb === 'slow' ? { delayMs } : {};
}

/** Who leads is asked of all: a follower may still name one that has fallen. */
async function resolvePeerName(client: Connection, word: string): Promise<string> {
  if (word !== 'leader') return word;
  const { peers, demo } = (await client.call('clusterStatus', {})).value as ClusterStatus;
  const leader = peers.find(({ status }) => status?.buckets[LEADER_BUCKET]?.leadership?.role === 'leader');
  if (leader || !demo) return leader?.name ?? word;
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
  // A fault that changes nothing returns the topology.
  const { peers, links } = await injectFault(client, { do: 'heal', links: [] });
  const names = peers.map(({ name }) => name);
  if (names.includes(peer)) return links.map(({ ends }) => ends).filter((ends) => ends.includes(peer));
  throw new RumeurError('NOT_FOUND', `this demo has no peer ${JSON.stringify(peer)}`, {
    hint: `it has ${names.join(', ')}`,
  });
}

/** `killed: peer2; cut: peer1-peer3, peer2-peer3` */
function formatTopology({ peers, links }: DemoTopology): string {
  const amiss = new Map<string, string[]>();
  const add = (how: string, what: string): unknown => amiss.set(how, [...(amiss.get(how) ?? []), what]);
  for (const { name, state } of peers) if (state !== 'running') add(state, name);
  for (const { ends, cut, delayMs } of links)
    if (cut || delayMs > 0) add(cut ? 'cut' : `${delayMs} ms slower`, ends.join('-'));
  return (
    [...amiss].map(([how, all]) => `${how}: ${all.join(', ')}`).join('; ') ||
    'all peers run, all links are whole'
  );
}
