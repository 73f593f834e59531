// The program of each peer of a demo: a peer like any other, but that it has a steward, and wires that he can cut.
import { once } from 'node:events';
import { PeerNode } from '../../../src/node/node.js';
import { parseConfig } from '../../../src/config/config.js';
import { untilStopped } from '../../shutdown.js';
import { type ActorCalls, START_WITHIN_MS, type StewardCalls } from './calls.js';
import { Channel } from './ipc-channel.js';
import { Wiring } from './faulty-transport.js';

const wiring = new Wiring();
let node: PeerNode | undefined;

const channel: Channel<ActorCalls, StewardCalls> = new Channel<ActorCalls, StewardCalls>(
  process,
  'the steward',
  {
    async open({ config, urls, wires }) {
      wiring.set(wires);
      node = await PeerNode.open(parseConfig(config), Date.now, {
        wrapTransport: (open, events) => wiring.wrapTransport(open, events),
        faultInjector: {
          urls,
          injectFault: (fault) => channel.call('injectFault', fault, START_WITHIN_MS),
          gather: (traced) => channel.call('gather', traced, START_WITHIN_MS),
        },
      });
    },
    rewire: (wires) => wiring.set(wires),
    report: (traced) => node?.services.diagnostics.monitor.nodeSummary(traced),
  },
);

// However the steward ends, the system closes his end of the channel.
if (process.connected) await untilStopped(once(process, 'disconnect'));
await node?.close();
process.exit();
