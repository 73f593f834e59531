import type { OutgoingHttpHeaders } from 'node:http';
import { Agent, request } from 'node:https';
import { createSecureContext } from 'node:tls';
import { USER_HEADER } from '../../../bench/scenarios/app/create-app.ts';
import { APP_HEADER } from './app-protocol.ts';
import type { Recorder } from './recorder.ts';

/** The default deadline of a call. */
const REQUEST_TIMEOUT_MS = 10_000;

export interface Reply {
  readonly status: number;
  readonly body: string;
  readonly appName: string;
  readonly cookie: string | undefined;
}

/** The connection and the cookie of one user. The cookie outlasts a logout, as a stolen one would. */
export class Browser {
  readonly user: string;
  readonly #port: string;
  readonly #agent: Agent;
  readonly #recorder: Recorder;
  readonly #headers: OutgoingHttpHeaders;

  constructor(user: string, url: string, ca: string, recorder: Recorder) {
    this.user = user;
    this.#port = new URL(url).port;
    this.#agent = new Agent({ keepAlive: true, secureContext: createSecureContext({ ca }) });
    this.#recorder = recorder;
    this.#headers = { [USER_HEADER]: user };
  }

  /** Returns `undefined` if the request has failed. */
  async send(method: string, path: string, statuses = [200]): Promise<Reply | undefined> {
    const { step } = this.#recorder;
    const startedAt = performance.now();
    try {
      const reply = await this.#request(method, path);
      if (!statuses.includes(reply.status)) throw new Error(`status ${reply.status} from ${reply.appName}`);
      if (reply.cookie !== undefined) this.#headers.cookie = reply.cookie;
      return reply;
    } catch (error) {
      const detail = `${method} ${path}: ${(error as Error).message}`;
      if (this.#recorder.isJustAfterKill && this.#recorder.wasInFlightAtKill(startedAt)) {
        this.#recorder.addInterruption(detail);
      } else {
        this.#recorder.addProblem('failed requests', detail);
      }
      return undefined;
    } finally {
      this.#recorder.addRequest(performance.now() - startedAt, step);
    }
  }

  close(): void {
    this.#agent.destroy();
  }

  /** Uses plain events, because the users share the CPU with the hosts. */
  #request(method: string, path: string): Promise<Reply> {
    return new Promise((resolve, reject) => {
      const sent = request({
        host: '127.0.0.1',
        port: this.#port,
        method,
        path,
        headers: this.#headers,
        agent: this.#agent,
      });
      // A reload of nginx closes its idle connections. Browsers repeat a request in this case too.
      let mayRepeat = sent.reusedSocket;
      const timer = setTimeout(() => {
        mayRepeat = false;
        sent.destroy(new Error(`no response within ${REQUEST_TIMEOUT_MS} ms`));
      }, REQUEST_TIMEOUT_MS);
      sent.on('close', () => clearTimeout(timer));
      sent.on('error', (error) => (mayRepeat ? resolve(this.#request(method, path)) : reject(error)));
      sent.on('response', (response) => {
        mayRepeat = false;
        const { statusCode: status = 0, headers } = response;
        const appName = String(headers[APP_HEADER] ?? 'nginx');
        const cookie = headers['set-cookie']?.[0]?.split(';')[0];
        let body = '';
        response.on('data', (chunk: Buffer) => {
          body += chunk.toString();
        });
        response.on('error', reject).on('end', () => resolve({ status, body, appName, cookie }));
      });
      sent.end();
    });
  }
}
