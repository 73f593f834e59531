/**
 * Connects one Socket.IO server to the others. All of its namespaces share one subscription and one ordered
 * stream. Each server keeps one ephemeral key, and the keys that exist are the servers of the group.
 */
import { randomBytes } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { waitAtMost } from '../../contract/abort.js';
import type { AsyncStream, Bucket, Database } from '../../contract/database.js';
import { RumeurError, toRumeurError } from '../../model/base/errors.js';
import { ExpiringMap } from './expiring-map.js';
import { GroupRequest, type OnResponse } from './group-request.js';
import { decodeMessage, encodeMessage, type AdapterMessage } from './message.js';
import { type StreamFrame, StreamReceiver, StreamSender, TICK_MS } from './ordered-stream.js';

const RETRY_MS = 500;
/** Every message carries the id of its server, so the id is short. */
const SERVER_ID_BYTES = 6;
/** The limit on unacknowledged publishes. Further frames are skipped, and receivers request them later. */
const MAX_PUBLISHES = 512;
/** How long the position in the stream of a former server is kept, in case the server returns. */
const FORMER_SERVER_TTL_MS = 3_600_000;
/** How long `close` waits for the delete of its key. The key is ephemeral, so it cannot stay for good. */
const MAX_DELETE_WAIT_MS = 500;
/**
 * A server receives its own messages from the topic (the echo). The database counts as unreachable after
 * this many ticks without an echo. The limit is in ticks, so that a stalled event loop does not exceed it.
 */
const MAX_TICKS_WITHOUT_ECHO = 6;
/** The recipient of a line that every server handles. */
const ALL_SERVERS = '';
const EMPTY: AdapterMessage = { type: 'empty', data: {} };

/** A message of the topic. Without `frame` or `resend`, it asks every server for a probe. */
interface Envelope {
  readonly from: string;
  /** The time since the sender started, in milliseconds. */
  readonly ageMs: number;
  readonly frame?: StreamFrame;
  readonly resend?: ResendRequest;
}

/** Asks `server` to resend a range of frames. `end` is exclusive. */
type ResendRequest = [server: string, start: number, end: number];

export interface GroupOptions {
  readonly name: string;
  readonly bucket: string;
  readonly timeoutMs: number;
  readonly onError: (error: RumeurError) => void;
}

export interface GroupListener {
  /**
   * @param text the encoded message
   * @returns whether the listener will respond. Otherwise, a request gets the response `empty`.
   */
  onMessage(message: AdapterMessage, from: string, text: string): boolean;
  onJoin(server: string): void;
  /** Called when messages are lost, or may be lost because a server has left without a `goodbye`. */
  onInterruption(): void;
  onTick(): void;
}

export class AdapterGroup {
  readonly id = randomBytes(SERVER_ID_BYTES).toString('base64url');
  readonly otherServers = new Set<string>();
  readonly #db: Database;
  readonly #options: GroupOptions;
  readonly #listener: GroupListener;
  readonly #key: string;
  readonly #startedAt = performance.now();
  readonly #sender = new StreamSender((frame) => this.#publish({ frame }));
  readonly #receivers = new Map<string, StreamReceiver>();
  readonly #formerReceivers = new ExpiringMap<string, StreamReceiver>(FORMER_SERVER_TTL_MS);
  readonly #requests = new Map<string, GroupRequest>();
  /** Whether the wait for the first list of servers has ended. */
  #isStarted = false;
  readonly #startWaiters: (() => void)[] = [];
  /** The last failure to use the topic, until a message of this server has come back through it. */
  #outage: RumeurError | undefined;
  readonly #streams = new Set<AsyncStream<unknown>>();
  readonly #timer = setInterval(() => this.#tick(), TICK_MS).unref();
  /** `undefined` if a message of this server has come back since its last publish. */
  #ticksWithoutEcho: number | undefined;
  #lastRequest = 0;
  #publishes = 0;
  #isSubscribed = false;
  /** Whether this server has written its key, or is writing it. */
  #isAnnounced = false;
  #isClosing = false;
  #isStopped = false;

  constructor(db: Database, options: GroupOptions, listener: GroupListener) {
    this.#db = db;
    this.#options = options;
    this.#listener = listener;
    this.#key = `${options.name}/${this.id}`;
    void this.#retry(() => this.#subscribe());
    void this.#retry(() => this.#watchServers());
  }

  /**
   * Calls back once `otherServers` is known, which is at once except just after the start. A server that cannot
   * read the servers continues alone, as in a partition.
   */
  whenStarted(callback: () => void): void {
    if (this.#isStarted) callback();
    else this.#startWaiters.push(callback);
  }

  /**
   * Sends a message to all other servers, or to the server `to`. It reports errors and never throws.
   * @returns the encoded message, or `undefined` if it was not sent
   */
  send(message: AdapterMessage, to = ALL_SERVERS): string | undefined {
    if (this.#isStopped) return undefined;
    const encoded = encodeMessage(message);
    if (encoded instanceof RumeurError) {
      this.#fail(message, to, encoded);
      return undefined;
    }
    this.#sender.write(`${to} ${encoded}`);
    return encoded;
  }

  /**
   * Sends a request to the current servers. A server that leaves counts as the response `empty`.
   * @returns the error, if the request or a response could not be sent, or a server has not responded in
   *   time. The promise never rejects.
   */
  request(
    message: AdapterMessage,
    onResponse: OnResponse = () => true,
    timeoutMs = this.#options.timeoutMs,
  ): Promise<RumeurError | undefined> {
    this.#lastRequest++;
    const requestId = String(this.#lastRequest);
    const encoded = encodeMessage({ ...message, data: { ...message.data, requestId } });
    if (encoded instanceof RumeurError) return Promise.resolve(encoded);
    if (!this.#isStopped) this.#sender.write(`${ALL_SERVERS} ${encoded}`);
    return new Promise((resolve) => {
      const timer = setTimeout(() => request.timeOut(this.#outage), timeoutMs);
      const request = new GroupRequest(onResponse, (error) => {
        clearTimeout(timer);
        this.#requests.delete(requestId);
        resolve(error);
      });
      this.#requests.set(requestId, request);
      this.whenStarted(() => this.#requests.get(requestId)?.expect(this.otherServers));
    });
  }

  /** Waits until the servers have received all messages, and leaves the group. It never rejects. */
  async close(): Promise<void> {
    if (this.#isStopped) return;
    this.#isClosing = true;
    const error = await this.request({ type: 'goodbye', data: {} });
    this.report(error);
    this.#stop();
    await waitAtMost(this.#deleteKey(), MAX_DELETE_WAIT_MS);
  }

  /** Uses a new session, so that membership never waits for earlier writes that a restarted peer has lost. */
  #openBucket(): Bucket {
    return this.#db.session().bucket(this.#options.bucket);
  }

  async #deleteKey(): Promise<void> {
    try {
      await this.#openBucket().delete(this.#key);
    } catch (thrown) {
      // A database releases its ephemeral keys when it closes.
      if (toRumeurError(thrown).code !== 'CLOSED') this.report(thrown);
    }
  }

  /** Reports an error. If the message belongs to a request, the requester gets the error as its response. */
  #fail({ type, data: { requestId } }: AdapterMessage, requester: string, error: RumeurError): void {
    if (requestId !== undefined && type !== 'failure') {
      this.send({ type: 'failure', data: { requestId, error: error.toBody() } }, requester);
    }
    this.report(error);
  }

  #finishStart(): void {
    this.#isStarted = true;
    const waiters = this.#startWaiters.splice(0);
    for (const callback of waiters) callback();
  }

  #stop(): void {
    this.#sender.flush();
    this.#isStopped = true;
    clearInterval(this.#timer);
    for (const stream of this.#streams) void stream.return();
    for (const server of this.otherServers) this.#remove(server);
    this.#finishStart();
  }

  /** Passes an error that has no caller to `onError`. */
  report(thrown: unknown): void {
    if (thrown !== undefined) this.#options.onError(toRumeurError(thrown));
  }

  /** Repeats a task until it succeeds, or until the group or the database is closed. */
  async #retry(task: () => Promise<unknown>): Promise<void> {
    while (!this.#isStopped) {
      try {
        await task();
        return;
      } catch (thrown) {
        this.report(thrown);
        this.#finishStart();
        if (toRumeurError(thrown).code === 'CLOSED') this.#stop();
        await sleep(RETRY_MS, undefined, { ref: false });
      }
    }
  }

  async #read<T>(stream: AsyncStream<T>, onItem: (item: T) => void): Promise<void> {
    this.#streams.add(stream);
    try {
      for await (const item of stream) onItem(item);
    } finally {
      this.#streams.delete(stream);
    }
    // A stream ends without an error only if this group or the database is closed.
    if (this.#isStopped) return;
    throw new RumeurError('CLOSED', 'the database has been closed', {
      hint: 'close the Socket.IO server first',
    });
  }

  #publish(content: Pick<Envelope, 'frame' | 'resend'>): void {
    if (this.#isStopped || this.#publishes >= MAX_PUBLISHES) return;
    const envelope = { from: this.id, ageMs: Math.round(performance.now() - this.#startedAt), ...content };
    this.#publishes++;
    this.#ticksWithoutEcho ??= 0;
    const onFailure = (thrown: unknown): void => {
      this.#publishes--;
      this.#outage = toRumeurError(thrown);
      this.report(thrown);
    };
    this.#db.publish(this.#options.name, envelope).then(() => this.#publishes--, onFailure);
  }

  #subscribe(): Promise<void> {
    // The ordered stream fills a gap, so it needs no warning.
    const stream = this.#db.subscribe<Envelope | null>(this.#options.name, { onStatus: () => undefined });
    this.#isSubscribed = false;
    this.#publish({});
    return this.#read(stream, ({ message }) => {
      if (message) this.#receive(message);
    });
  }

  #receive({ from, ageMs, frame, resend }: Envelope): void {
    // Any client can publish to the topic, so an envelope may be malformed.
    if (typeof from !== 'string') return;
    if (frame && !Number.isSafeInteger(frame.seq)) return;
    if (frame && !Number.isSafeInteger(frame.oldest)) return;
    if (Array.isArray(resend)) this.#onResendRequest(resend);
    if (!frame && !resend) this.#sender.probe();
    if (from === this.id) {
      this.#onOwnMessage();
      return;
    }
    if (!frame) return;
    const receiver = this.#receivers.get(from) ?? this.#addReceiver(from, ageMs, frame);
    receiver.receive(frame);
  }

  #onResendRequest([server, start, end]: ResendRequest): void {
    if (server === this.id) this.#sender.resend(start, end);
  }

  /** The server joins only after it has received its own message, which proves that it can respond. */
  #onOwnMessage(): void {
    if (!this.#isSubscribed) this.#announce();
    this.#isSubscribed = true;
    this.#outage = undefined;
    this.#ticksWithoutEcho = undefined;
  }

  #announce(): void {
    if (this.#isAnnounced) return;
    this.#isAnnounced = true;
    void this.#retry(() => this.#openBucket().set(this.#key, process.pid, { ephemeral: true }));
  }

  #addReceiver(from: string, ageMs: number, { seq, starts }: StreamFrame): StreamReceiver {
    // This server must receive the whole stream of a server that started later.
    const hasSenderStartedLater = ageMs < performance.now() - this.#startedAt;
    const announcedStart = starts?.[this.id] ?? seq;
    const start = hasSenderStartedLater ? 0 : Math.min(seq, announcedStart);
    const receiver = this.#formerReceivers.get(from) ?? this.#createReceiver(from, start);
    this.#receivers.set(from, receiver);
    return receiver;
  }

  #createReceiver(from: string, start: number): StreamReceiver {
    return new StreamReceiver(start, {
      onLine: (line) => this.#handleLine(from, line),
      onGap: (first, end) => this.#publish({ resend: [from, first, end] }),
      onLoss: () => {
        const hint = 'a partition or an overload lasted too long; have the clients reload their state';
        this.#listener.onInterruption();
        this.report(new RumeurError('MESSAGES_LOST', `lost messages of Socket.IO server ${from}`, { hint }));
      },
    });
  }

  /** A line is the recipient, a space and the message. Other servers skip the line without decoding it. */
  #handleLine(from: string, line: string): void {
    // The recipient `ALL_SERVERS` is empty, so such a line starts with the space.
    const isForAll = line.startsWith(' ');
    if (!isForAll && !line.startsWith(this.id)) return;
    try {
      const text = line.slice(line.indexOf(' ') + 1);
      const message = decodeMessage(text);
      const { requestId } = message.data;
      const isResponse = !isForAll && requestId !== undefined;
      if (isResponse) this.#requests.get(requestId)?.receive(message, from);
      else this.#handleMessage(message, from, text);
    } catch (thrown) {
      this.report(thrown);
    }
  }

  #handleMessage(message: AdapterMessage, from: string, text: string): void {
    const { requestId } = message.data;
    try {
      const willRespond = this.#listener.onMessage(message, from, text);
      if (requestId !== undefined && !willRespond) this.send({ ...EMPTY, data: { requestId } }, from);
    } catch (thrown) {
      this.#fail(message, from, toRumeurError(thrown));
    }
    if (message.type === 'goodbye') this.#remove(from);
  }

  #watchServers(): Promise<void> {
    const prefix = `${this.#options.name}/`;
    // A restarted feed does not report the keys that were deleted while it was down.
    const unconfirmed = new Set(this.otherServers);
    if (this.#isAnnounced) unconfirmed.add(this.id);
    const feed = this.#openBucket().changes({ prefix, since: 'start' });
    return this.#read(feed, (item) => {
      if (item.upToDate) {
        for (const gone of unconfirmed) this.#onKeyDeleted(gone);
        unconfirmed.clear();
        this.#finishStart();
        return;
      }
      const server = item.key.slice(prefix.length);
      unconfirmed.delete(server);
      if (item.deleted) {
        this.#onKeyDeleted(server);
      } else if (server !== this.id && !this.otherServers.has(server)) {
        this.otherServers.add(server);
        this.#sender.addReceiver(server);
        this.#listener.onJoin(server);
      }
    });
  }

  #onKeyDeleted(server: string): void {
    // A user can delete the key of this server, for example with `clear`. The next tick writes it again.
    if (server === this.id) this.#isAnnounced = false;
    if (!this.otherServers.has(server)) return;
    this.#listener.onInterruption();
    this.#remove(server);
  }

  #remove(server: string): void {
    this.otherServers.delete(server);
    for (const request of [...this.#requests.values()]) request.receive(EMPTY, server);
  }

  /** Notices an outage even if no call fails, as with a frozen peer, or a cluster client that retries. */
  #checkEcho(): void {
    if (this.#ticksWithoutEcho === undefined) return;
    this.#ticksWithoutEcho++;
    if (this.#ticksWithoutEcho < MAX_TICKS_WITHOUT_ECHO) return;
    this.#outage ??= new RumeurError('PEER_UNREACHABLE', 'the database does not respond');
    // No response can arrive, so a longer wait would only delay the exit of the process.
    if (this.#isClosing) {
      for (const request of this.#requests.values()) request.timeOut(this.#outage);
    }
  }

  #tick(): void {
    this.#checkEcho();
    // The wait for the servers must end before the first requests time out.
    if (performance.now() - this.#startedAt > this.#options.timeoutMs / 2) this.#finishStart();
    if (this.#isSubscribed) this.#announce();
    else this.#publish({});
    this.#sender.tick();
    this.#formerReceivers.sweep();
    this.#listener.onTick();
    for (const [server, receiver] of this.#receivers) {
      const isWaitingForFrames = receiver.tick();
      if (isWaitingForFrames || this.otherServers.has(server)) continue;
      this.#receivers.delete(server);
      this.#formerReceivers.set(server, receiver, 0);
    }
  }
}
