import type { DemoPeer } from '../../../src/contract/types/demo-topology.js';
import { toRumeurError } from '../../../src/model/base/errors.js';
import type { TracedWrite } from '../../../src/protocol/messages.js';
import { note } from '../../output.js';
import { logLine, PeerChild } from '../peer-process.js';
import { type ActorCalls, START_WITHIN_MS, type StewardCalls } from './calls.js';
import { Channel } from './ipc-channel.js';
import type { Role } from './topology.js';
import type { Wires } from './faulty-transport.js';

const ANSWER_WITHIN_MS = 1000;

/** A peer of a demo as the steward keeps it: one process after the other, with the same port and data. */
export class Ward implements DemoPeer {
  readonly name: string;
  readonly url: string;
  state: DemoPeer['state'] = 'stopped';
  readonly #config: Role['config'];
  readonly #steward: StewardCalls;
  readonly #onLost: () => void;
  #child: PeerChild | undefined;
  #channel: Channel<StewardCalls, ActorCalls> | undefined;

  /** @param onLost it has ended, and nobody here had told it to */
  constructor({ name, url, config }: Role, faultInjector: StewardCalls, onLost: () => void) {
    this.name = name;
    this.url = url;
    this.#config = config;
    this.#steward = faultInjector;
    this.#onLost = onLost;
  }

  get pid(): number | undefined {
    return this.#child?.process.pid;
  }

  /** @throws RumeurError why it cannot be opened */
  async start(urls: readonly string[], wires: Wires): Promise<void> {
    this.state = 'starting';
    const onLog = (line: string): void => {
      // Who has cut or killed need not hear of it from each peer about each other.
      if (!line.includes('"event":"member-down"')) note(`${this.name} | ${logLine(line)}`);
    };
    this.#child = new PeerChild('dist/bin/actor.js', [this.name], { ipc: true, onLog });
    this.#channel = new Channel(this.#child.process, this.name, this.#steward);
    void this.#child.ended.then(({ code, how }) => {
      if (this.state !== 'running') return;
      this.state = code === 0 ? 'stopped' : 'killed';
      note(`${this.name} ${how}`);
      this.#onLost();
    });
    try {
      await this.#channel.call('open', { config: this.#config, urls, wires }, START_WITHIN_MS);
      this.state = 'running';
    } catch (error) {
      await this.end('stopped');
      throw error;
    }
  }

  async end(state: 'stopped' | 'killed'): Promise<void> {
    this.state = state;
    await this.#child?.stop(state === 'killed' ? 'SIGKILL' : 'SIGTERM');
  }

  /** One that hangs finds the message when it wakes. */
  async rewire(wires: Wires): Promise<void> {
    await this.#channel?.call('rewire', wires, ANSWER_WITHIN_MS).catch(asSilence);
  }

  /** `undefined` of one that hangs, or ends. */
  async report(traced: readonly TracedWrite[]): Promise<string | undefined> {
    return this.#channel?.call('report', traced, ANSWER_WITHIN_MS).catch(asSilence);
  }
}

function asSilence(thrown: unknown): undefined {
  const { code } = toRumeurError(thrown);
  if (code !== 'TIMEOUT' && code !== 'PEER_UNREACHABLE') throw thrown;
}
