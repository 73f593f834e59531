import { once } from 'node:events';
import type { IncomingMessage, OutgoingHttpHeaders } from 'node:http';
import { Agent, request } from 'node:https';
import { text } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
import { USER_HEADER } from '../../../bench/scenarios/app/create-app.js';
import type { Audience } from './audience.js';
import type { Recorder } from './recorder.js';
import type { Pace } from './testbed.js';

const READERS = 4;
const PUBLISHERS = 4;
/** Every second reader logs in again after this many requests. The others keep their first session. */
const REQUESTS_PER_LOGIN = 10;
const REQUEST_TIMEOUT_MS = 30_000;

interface Reply {
  readonly body: string;
  readonly cookie: string | undefined;
}

/** Sends requests through nginx until `stop`. Readers load pages in a session, and publishers cause broadcasts. */
export class Users {
  readonly #url: string;
  readonly #pace: Pace;
  readonly #agent: Agent;
  readonly #recorder: Recorder;
  readonly #loops: Promise<void>[] = [];
  #lastBroadcastId = 0;
  #isStopped = false;

  constructor(url: string, ca: string, pace: Pace, audience: Audience, recorder: Recorder) {
    this.#url = url;
    this.#pace = pace;
    this.#agent = new Agent({ keepAlive: true, ca });
    this.#recorder = recorder;
    for (let i = 0; i < READERS; i++) {
      const requestsPerLogin = i % 2 === 0 ? Infinity : REQUESTS_PER_LOGIN;
      this.#loops.push(this.#read(`reader${i}`, requestsPerLogin));
    }
    for (let i = 0; i < PUBLISHERS; i++) this.#loops.push(this.#publish(`publisher${i}`, audience));
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    await Promise.all(this.#loops);
    this.#agent.destroy();
  }

  async #read(user: string, requestsPerLogin: number): Promise<void> {
    let cookie: string | undefined;
    for (let count = 0; !this.#isStopped; count++) {
      if (count % requestsPerLogin === 0) cookie = undefined;
      const reply = await this.#send('GET', '/', { [USER_HEADER]: user, ...(cookie && { cookie }) });
      if (reply && reply.body !== user) {
        this.#recorder.addProblem('lost logins', user);
        cookie = undefined;
      } else if (reply?.cookie !== undefined && cookie === undefined) {
        cookie = reply.cookie;
        // Like a redirect, the next request follows a login at once.
        continue;
      }
      await pause(this.#pace.readerMs);
    }
  }

  async #publish(user: string, audience: Audience): Promise<void> {
    while (!this.#isStopped) {
      this.#lastBroadcastId++;
      const id = this.#lastBroadcastId;
      const sentAt = performance.now();
      const reply = await this.#send('PUT', `/news/${id}`, { [USER_HEADER]: user });
      if (reply) audience.expect({ id, sentAt, sender: reply.body });
      await pause(this.#pace.publisherMs);
    }
  }

  /** Returns `undefined` if the request has failed. */
  async #send(method: string, path: string, headers: OutgoingHttpHeaders): Promise<Reply | undefined> {
    const { step } = this.#recorder;
    const startedAt = performance.now();
    try {
      const response = await this.#open(method, path, headers);
      const body = await text(response);
      if (response.statusCode !== 200) throw new Error(`status ${String(response.statusCode)}`);
      const [cookie] = response.headers['set-cookie']?.[0]?.split(';') ?? [];
      return { body, cookie };
    } catch (error) {
      this.#recorder.addProblem('failed requests', `${method}: ${(error as Error).message}`);
      return undefined;
    } finally {
      this.#recorder.addRequest(performance.now() - startedAt, step);
    }
  }

  async #open(method: string, path: string, headers: OutgoingHttpHeaders): Promise<IncomingMessage> {
    const signal = AbortSignal.timeout(REQUEST_TIMEOUT_MS);
    const sent = request(`${this.#url}${path}`, { method, headers, agent: this.#agent, signal });
    // An error after the headers also fails the read of the body.
    sent.on('error', () => undefined);
    try {
      const [response] = (await once(sent.end(), 'response')) as [IncomingMessage];
      return response;
    } catch (error) {
      // A reload of nginx closes its idle connections. Browsers repeat a request in this case too.
      if (sent.reusedSocket && !signal.aborted) return this.#open(method, path, headers);
      throw error;
    }
  }
}

const pause = (meanMs: number): Promise<void> => sleep(2 * meanMs * Math.random());
