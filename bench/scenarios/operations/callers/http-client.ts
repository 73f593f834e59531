import { once } from 'node:events';
import { Agent, type IncomingMessage, request } from 'node:http';
import { text } from 'node:stream/consumers';

const OK = 200;

/** Calls the JSON routes of one peer over kept-alive connections. `fetch` would cost more than the peer. */
export class HttpClient {
  readonly #url: string;
  readonly #agent = new Agent({ keepAlive: true });

  constructor(url: string) {
    this.#url = url;
  }

  /** Returns the fields of the response. @throws Error unless its status is 200 */
  async send(method: string, path: string, body?: unknown): Promise<Record<string, unknown>> {
    const headers = body === undefined ? {} : { 'content-type': 'application/json' };
    const sent = request(this.#url + path, { method, headers, agent: this.#agent });
    sent.end(body === undefined ? undefined : JSON.stringify(body));
    const [response] = (await once(sent, 'response')) as [IncomingMessage];
    const json = await text(response);
    if (response.statusCode !== OK) throw new Error(`${method} ${path} failed: ${json}`);
    return JSON.parse(json) as Record<string, unknown>;
  }

  get(path: string): Promise<Record<string, unknown>> {
    return this.send('GET', path);
  }

  /** Returns the rows of all pages. @param path has a query */
  async list(path: string, field: string): Promise<unknown[]> {
    const rows: unknown[] = [];
    let page = await this.get(path);
    for (;;) {
      rows.push(...(page[field] as unknown[]));
      if (page['more'] !== true) return rows;
      page = await this.get(`${path}&after=${encodeURIComponent(page['after'] as string)}`);
    }
  }

  close(): void {
    this.#agent.destroy();
  }
}
