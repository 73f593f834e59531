import { Agent, get, type IncomingMessage } from 'node:http';
import { finished } from 'node:stream/promises';
import { quantile } from '../../harness/stats.ts';
import { USER_HEADER } from './create-app.ts';

const REQUEST_TIMEOUT_MS = 15_000;

interface User {
  readonly name: string;
  readonly port: number;
  cookie?: string | undefined;
}

export interface LoadResult {
  readonly requestsPerSecond: number;
  readonly p50Ms: number;
  readonly p99Ms: number;
  /** In the shop, the share of the visits in which a response has missed an earlier write. */
  readonly wrongPercent?: number;
}

/** @param begin the start of the load, from `performance.now` */
export function summarizeLoad(times: number[], begin: number): LoadResult {
  const requestsPerSecond = (1000 * times.length) / (performance.now() - begin);
  return { requestsPerSecond, p50Ms: quantile(times, 0.5), p99Ms: quantile(times, 0.99) };
}

/** The users of the application. Each keeps its cookie, and stays with one process. */
export class UserLoad {
  readonly #agent = new Agent({ keepAlive: true, timeout: REQUEST_TIMEOUT_MS });
  readonly #users: readonly User[];

  constructor(ports: readonly number[], userCount: number) {
    this.#users = Array.from({ length: userCount }, (_, i) => ({
      name: `user${i}`,
      port: ports[i % ports.length] as number,
    }));
  }

  /**
   * Each caller sends one request at a time, for each of its users in turn.
   * @param callers must divide the number of users, so that no two callers share a user
   * @throws Error if a request fails, or if its response does not name the user
   */
  async run(callers: number, durationMs: number): Promise<LoadResult> {
    const times: number[] = [];
    const begin = performance.now();
    const runCaller = async (_: unknown, position: number): Promise<void> => {
      let turn = position;
      do {
        const sentAt = performance.now();
        await this.#visit(this.#users[turn % this.#users.length] as User);
        times.push(performance.now() - sentAt);
        turn += callers;
      } while (performance.now() - begin < durationMs);
    };
    await Promise.all(Array.from({ length: callers }, runCaller));
    return summarizeLoad(times, begin);
  }

  close(): void {
    this.#agent.destroy();
  }

  async #visit(user: User): Promise<void> {
    const response = await this.#send(user);
    let body = '';
    response.setEncoding('utf8');
    response.on('data', (chunk: string) => {
      body += chunk;
    });
    await finished(response);
    if (body !== user.name) {
      throw new Error(`expected the response '${user.name}', got ${String(response.statusCode)} '${body}'`);
    }
    user.cookie ??= response.headers['set-cookie']?.[0]?.split(';')[0];
    if (user.cookie === undefined) throw new Error(`${user.name} received no session cookie`);
  }

  #send({ name, port, cookie }: User): Promise<IncomingMessage> {
    const headers = { [USER_HEADER]: name, ...(cookie !== undefined && { cookie }) };
    return new Promise((resolve, reject) => {
      const request = get({ host: '127.0.0.1', port, headers, agent: this.#agent }, resolve);
      request.on('error', reject);
      request.on('timeout', () => request.destroy(new Error(`no response within ${REQUEST_TIMEOUT_MS} ms`)));
    });
  }
}
