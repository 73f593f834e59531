import { RpcProcess } from '../tools/rpc-process.ts';
import { locateProgram } from '../tools/paths.ts';
import type { PeerGroupCommand } from './peer-group-protocol.ts';

/** The process counts as hung if it does not reply within this many milliseconds. */
const TIMEOUT_MS = 30_000;

/** Runs peers in a child process. The process is restarted if a corrupt store crashes it. */
export class PeerGroup {
  readonly #process = new RpcProcess(locateProgram('corruption/peer-group-main.ts'), TIMEOUT_MS);

  get log(): string {
    return this.#process.log;
  }

  /** @throws ChildExitError if the process dies or hangs, or Error if the command fails */
  async send<T>(command: PeerGroupCommand): Promise<T> {
    const message = await this.#process.request<{ answer: T } | { error: string }>(command);
    if ('error' in message) throw new Error(message.error);
    return message.answer;
  }

  end(): void {
    this.#process.end();
  }
}
