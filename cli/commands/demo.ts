import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { RumeurError } from '../../src/model/base/errors.js';
import { pc } from '../format/colors.js';
import { type CommandModule, textOption, wholeNumber } from '../command.js';
import { handleInterrupts } from '../signals.js';
import { print } from '../output.js';
import { MOST_PEERS, type Plan, planOf } from '../demo/playground/topology.js';
import { DemoSteward } from '../demo/playground/controller.js';
import type { Ward } from '../demo/playground/managed-peer.js';
import { freePorts } from '../free-ports.js';
import { SELF } from '../program-name.js';

export const command: CommandModule = {
  usage: {
    arguments: [['[n]', `how many peers, up to ${MOST_PEERS} (default: 3)`]],
    options: [
      ['--port <first>', 'that of peer1, the others follow; 0 lets the system choose (default: 3001)'],
      [
        '--data <folder>',
        'keeps the data there, for the next demo of as many peers (default: they end with it)',
      ],
    ],
    details: `Runs peer1, peer2 and so on, each in a process of its own and with a bucket of each policy, and prints the
address of the console. There, or with the command fault, links are cut, slowed and healed, and peers stopped and started.
Up to five peers are all linked to each other, more to three or four each. Peers of other clusters are refused. Ctrl-C ends all.`,
    examples: ['demo', 'demo 8', 'demo --port 0 --json'],
  },

  async run(context) {
    const count = wholeNumber('demo', 'n', context.arguments[0] ?? '3', 1, MOST_PEERS);
    const first = wholeNumber('demo', '--port', context.options['port'] ?? '3001', 0, 65_536 - count);
    const kept = textOption(context, 'data');
    const folder = resolve(kept ?? mkdtempSync(join(tmpdir(), 'rumeur-playground-')));
    try {
      const plan = planOf(await freePorts(count, first), folder);
      await keep(plan, (wards) =>
        context.session.json ? addressesOf(wards, folder) : welcomeOf(wards, kept),
      );
      return undefined;
    } catch (error) {
      if (!(error instanceof RumeurError) || error.code !== 'IN_USE') throw error;
      const hint =
        'is a demo or a peer running already? End it, or give this one its own --port (0: any) and --data';
      throw new RumeurError('IN_USE', error.message, { hint, cause: error });
    } finally {
      if (kept === undefined) rmSync(folder, { recursive: true, force: true, maxRetries: 3 });
    }
  },
};

/** Until Ctrl-C, which may come before all are ready. */
async function keep(plan: Plan, greeting: (wards: readonly Ward[]) => string): Promise<void> {
  let end: (why: 'interrupted' | 'deserted') => void;
  const ended = new Promise<'interrupted' | 'deserted'>((resolve) => (end = resolve));
  const faultInjector = new DemoSteward(plan, () => end('deserted'));
  handleInterrupts({ onStop: () => end('interrupted'), onForce: () => void faultInjector.close('killed') });
  try {
    if ((await Promise.race([ended, faultInjector.open()])) === undefined)
      await print(greeting(faultInjector.wards));
    if ((await ended) === 'deserted')
      throw new RumeurError('PEER_UNREACHABLE', 'no peer of the demo is left', { hint: 'start it again' });
  } finally {
    await faultInjector.close('stopped');
  }
}

function addressesOf(wards: readonly Ward[], data: string): string {
  const peers = wards.map(({ name, url, pid }) => ({ name, url, pid }));
  return `${JSON.stringify({ ready: true, url: peers[0]?.url, peers, data })}\n`;
}

function welcomeOf(wards: readonly Ward[], kept: string | undefined): string {
  const ports = wards.map(({ url }) => new URL(url).port);
  return `${wards.length === 1 ? 'One peer is' : `${wards.length} peers are`} running. Open

  ${pc.bold(wards[0]?.url)}

or type in another terminal:

  ${SELF} --url ${ports[0]} set Ville Lyon
  ${SELF} --url ${ports.at(-1)} get Ville
  ${SELF} help fault

Ctrl-C ends the demo${kept === undefined ? ', and removes its data' : `; its data stay in ${kept}`}.
`;
}
