// Entry point of a playground peer: a normal peer whose links the controller can cut and delay.
import { PeerNode } from '../../../src/node/peer-node.ts';
import { parseConfig } from '../../../src/config/config.ts';
import { exitDespiteHungDisk } from '../../exit.ts';
import { waitForShutdown } from '../../shutdown.ts';
import { type ControllerCalls, IpcChannel, type PeerCalls, START_TIMEOUT_MS } from './ipc-channel.ts';
import { LinkFaults } from './link-faults.ts';

exitDespiteHungDisk();

const faults = new LinkFaults();
let node: PeerNode | undefined;
let shouldDieInCommit = false;

const channel: IpcChannel<PeerCalls, ControllerCalls> = new IpcChannel<PeerCalls, ControllerCalls>(
  process,
  'the demo controller',
  {
    async open({ config, urls, delays, program }) {
      faults.set(delays);
      node = await PeerNode.open(parseConfig(config), Date.now, {
        commandLine: { program, loginCommand: undefined },
        wrapTransport: (open, events) => faults.wrapTransport(open, events, urls),
        faultInjector: {
          urls,
          injectFault: (fault) => channel.call('injectFault', fault, START_TIMEOUT_MS),
          gather: (traced) => channel.call('gather', traced, START_TIMEOUT_MS),
          afterDecision() {
            if (shouldDieInCommit) process.kill(process.pid, 'SIGKILL');
          },
        },
      });
    },
    setDelays: (delays) => faults.set(delays),
    killInCommit() {
      shouldDieInCommit = true;
    },
    report: (traced) => node?.services.diagnostics.monitor.nodeSummary({ traced }),
  },
);

// Shut down when the controller exits. The operating system closes the IPC channel even if the controller is
// killed with SIGKILL.
if (process.connected) await waitForShutdown(new Promise((resolve) => process.once('disconnect', resolve)));
await node?.close();
process.exit();
