import type { ChildProcess } from 'node:child_process';
import type { DemoPeer } from '../../../src/contract/schemas/diagnostics.ts';
import { toRumeurError } from '../../../src/model/base/errors.ts';
import type { TracedWrite } from '../../../src/protocol/messages.ts';
import { printDiagnostic } from '../../output.ts';
import { PROGRAM_NAME } from '../../program-name.ts';
import type { DemoCluster } from '../demo-cluster.ts';
import { formatLogLine, type DemoProcess } from '../demo-process.ts';
import { type ControllerCalls, IpcChannel, type PeerCalls, START_TIMEOUT_MS } from './ipc-channel.ts';
import type { PeerPlan } from './topology.ts';
import type { LinkDelays } from './link-faults.ts';

const CALL_TIMEOUT_MS = 1000;

/** The controller's handle to one playground peer. The peer keeps its port and data across restarts. */
export class ManagedPeer {
  readonly name: string;
  readonly url: string;
  state: DemoPeer['state'] = 'stopped';
  readonly #config: PeerPlan['config'];
  readonly #controller: ControllerCalls;
  readonly #process: DemoProcess;
  #diesInCommit = false;
  #channel: IpcChannel<ControllerCalls, PeerCalls> | undefined;

  constructor(
    cluster: DemoCluster,
    { name, url, config }: PeerPlan,
    controller: ControllerCalls,
    onUnexpectedExit: () => void,
  ) {
    this.name = name;
    this.url = url;
    this.#config = config;
    this.#controller = controller;
    this.#process = cluster.add(name, {
      program: 'dist/lib/playground-peer.js',
      args: [name],
      ipc: 'json',
      onLog(line) {
        // Hide `member-down` warnings. The user caused the outage on purpose, and every peer would report it.
        if (!line.includes('"event":"member-down"')) printDiagnostic(`${name} | ${formatLogLine(line)}`);
      },
      onExit: ({ code, description }, isExpected) => {
        this.#diesInCommit = false;
        if (isExpected || this.state !== 'running') return;
        this.state = code === 0 ? 'stopped' : 'killed';
        printDiagnostic(`${name} ${description}`);
        onUnexpectedExit();
      },
    });
  }

  get pid(): number | undefined {
    return this.#process.child?.pid;
  }

  describe(): DemoPeer {
    const { name, url, state } = this;
    return { name, url, state, ...(this.#diesInCommit && { killInCommit: true }) };
  }

  /** @throws RumeurError if the peer cannot be opened */
  async start(urls: readonly string[], delays: LinkDelays): Promise<void> {
    this.state = 'starting';
    void this.#process.start();
    const channel = new IpcChannel<ControllerCalls, PeerCalls>(
      this.#process.child as ChildProcess,
      this.name,
      this.#controller,
    );
    this.#channel = channel;
    try {
      await channel.call(
        'open',
        { config: this.#config, urls, delays, program: PROGRAM_NAME },
        START_TIMEOUT_MS,
      );
      this.state = 'running';
    } catch (error) {
      await this.stop('stopped');
      throw error;
    }
  }

  async stop(state: 'stopped' | 'killed'): Promise<void> {
    this.state = state;
    await this.#process.stop(state === 'killed' ? 'SIGKILL' : 'SIGTERM');
  }

  /** Makes the running peer die between the two phases of its next transaction. A restart cancels this. */
  async killInCommit(): Promise<void> {
    this.#diesInCommit = true;
    await this.#channel?.call('killInCommit', null, CALL_TIMEOUT_MS).catch(ignoreUnreachable);
  }

  /**
   * Sends new link delays to the peer. A timeout is ignored, because a hung peer still applies the delays
   * when it resumes.
   */
  async setDelays(delays: LinkDelays): Promise<void> {
    await this.#channel?.call('setDelays', delays, CALL_TIMEOUT_MS).catch(ignoreUnreachable);
  }

  /** Fetches the peer's status report. Returns `undefined` if the peer does not respond or has exited. */
  async report(traced: readonly TracedWrite[]): Promise<string | undefined> {
    return this.#channel?.call('report', traced, CALL_TIMEOUT_MS).catch(ignoreUnreachable);
  }
}

function ignoreUnreachable(thrown: unknown): undefined {
  const { code } = toRumeurError(thrown);
  if (code !== 'TIMEOUT' && code !== 'PEER_UNREACHABLE') throw thrown;
}
