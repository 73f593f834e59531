import { once } from 'node:events';
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { text } from 'node:stream/consumers';
import { Webhook } from 'standardwebhooks';

export interface WebhookEvent {
  readonly type: string;
  readonly data: { readonly bucket: string; readonly key?: string; readonly value?: unknown };
}

export const toWebhookSecret = (seed: string): string =>
  `whsec_${Buffer.from(seed.padEnd(32, '.')).toString('base64')}`;

/** An HTTP server that verifies signatures with the `standardwebhooks` package, and drops repeated ids. */
export class WebhookReceiver {
  /** The accepted events by `webhook-id`, in order of arrival. */
  readonly events = new Map<string, WebhookEvent>();
  /** The number of accepted requests, including repeated ones. */
  accepted = 0;
  lastBody = '';
  /** Chooses the status for a verified event. Without one, the request stays unanswered. */
  respond: (event: WebhookEvent, response: ServerResponse) => number | undefined = () => 204;
  readonly #server = createServer((request, response) => {
    this.#handle(request, response).catch(() => response.writeHead(401).end());
  });
  readonly #verifier: Webhook;
  #port = 0;

  constructor(secret: string) {
    this.#verifier = new Webhook(secret);
  }

  get url(): string {
    return `http://127.0.0.1:${this.#port}/private-path`;
  }

  async start(): Promise<void> {
    await once(this.#server.listen(this.#port, '127.0.0.1'), 'listening');
    this.#port = (this.#server.address() as AddressInfo).port;
  }

  async stop(): Promise<void> {
    const closed = once(this.#server.close(), 'close');
    this.#server.closeAllConnections();
    await closed;
  }

  /** Returns the state that the events describe, under `<bucket>:<key>`. A finished copy sweeps its bucket. */
  read(): Map<string, unknown> {
    const state = new Map<string, unknown>();
    const stale = new Set<string>();
    for (const { type, data } of this.events.values()) {
      const name = `${data.bucket}:${data.key ?? ''}`;
      const inBucket = (): string[] =>
        [...state.keys()].filter((storedName) => storedName.startsWith(`${data.bucket}:`));
      if (type === 'copy.started') {
        for (const storedName of inBucket()) stale.add(storedName);
      }
      if (type === 'copy.finished') {
        for (const storedName of inBucket()) {
          if (stale.has(storedName)) state.delete(storedName);
        }
      }
      if (type === 'key.set') state.set(name, data.value);
      if (type === 'key.deleted') state.delete(name);
      stale.delete(name);
    }
    return state;
  }

  async #handle(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const headers = request.headers as Record<string, string>;
    this.lastBody = await text(request);
    const event = this.#verifier.verify(this.lastBody, headers) as WebhookEvent;
    const status = this.respond(event, response);
    const id = headers['webhook-id'] ?? '';
    if (status === undefined) return;
    if (status < 300) {
      this.accepted++;
      if (!this.events.has(id)) this.events.set(id, event);
    }
    response.writeHead(status).end();
  }
}
