/**
 * Connects one Socket.IO server to the others. All of its namespaces share one subscription to a topic.
 * Each server keeps one ephemeral key, and the keys that exist are the servers of the group.
 */
import { randomBytes } from 'node:crypto';
import { waitAtMost, whenAborted } from '../../plumbing/async/abort.ts';
import { flushBeforeClose } from '../../contract/before-close.ts';
import type { AsyncStream, Bucket, Database } from '../../contract/database.ts';
import { resumeStream } from '../../plumbing/async/resume-stream.ts';
import { RumeurError, toRumeurError } from '../../model/base/errors.ts';
import { ExpiringMap } from './expiring-map.ts';
import { GroupRequest, type OnResponse } from './group-request.ts';
import { decodeMessage, encodeMessage, type AdapterMessage } from './message.ts';
import { type Frame, FrameReader, FrameWriter } from './frames.ts';

const TICK_MS = 250;
/** Every message carries the id of its server, so the id is short. */
const SERVER_ID_BYTES = 6;
/** How long the reader of a silent server is kept. */
const READER_TTL_MS = 3_600_000;
/** How long `close` waits for the delete of its key. The key is ephemeral, so it cannot stay for good. */
const MAX_DELETE_WAIT_MS = 500;
/**
 * The database counts as unreachable after this many ticks without a successful `publish`. The limit is in
 * ticks, so that a stalled event loop does not exceed it.
 */
const MAX_SILENT_TICKS = 6;
/** The recipient of a line that every server handles. */
const ALL_SERVERS = '';
const EMPTY: AdapterMessage = { type: 'empty', data: {} };
const GOODBYE: AdapterMessage = { type: 'goodbye', data: {} };

const createClosedError = (): RumeurError =>
  new RumeurError('CLOSED', 'the database has been closed', { hint: 'close the Socket.IO server first' });

/** A message of the topic. */
interface Envelope extends Frame {
  readonly from: string;
}

/** Any client can publish to the topic, so a message may be malformed. */
function isEnvelope(message: Partial<Envelope> | null): message is Envelope {
  if (typeof message?.from !== 'string') return false;
  return typeof message.text === 'string' && Number.isSafeInteger(message.seq);
}

export type OpenDatabase = (onOpen: (db: Database) => void) => void | Promise<void>;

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
  /** Called before this server sends its `goodbye`. */
  onLeave(): void;
  /** Whether the server is attached to an HTTP server. Otherwise it only emits. */
  acceptsClients(): boolean;
}

export class AdapterGroup {
  readonly id = randomBytes(SERVER_ID_BYTES).toString('base64url');
  readonly otherServers = new Set<string>();
  /** `undefined` until the database has opened. */
  #db: Database | undefined;
  readonly #framesBeforeOpen: Frame[] = [];
  #removeFlush: (() => void) | undefined;
  /** Whether the database has closed before this server, and `onError` has not received that yet. */
  #mustReportClosed = false;
  readonly #options: GroupOptions;
  readonly #listener: GroupListener;
  readonly #key: string;
  readonly #startedAt = performance.now();
  readonly #writer = new FrameWriter((frame) => this.#publish(frame));
  readonly #readers = new ExpiringMap<string, FrameReader>(READER_TTL_MS);
  readonly #requests = new Map<string, GroupRequest>();
  /** Whether the wait for the first list of servers has ended. */
  #isStarted = false;
  readonly #startWaiters: (() => void)[] = [];
  /** The last failure to use the topic, until a `publish` succeeds. */
  #outage: RumeurError | undefined;
  readonly #timer = setInterval(() => this.#tick(), TICK_MS).unref();
  /** How long this server has waited for a `publish` to succeed. `undefined` while it does not wait. */
  #silentTicks: number | undefined;
  #lastRequest = 0;
  #hasSubscribed = false;
  #mustAnnounceLoss = false;
  /** Whether this server has written its key, or is writing it. */
  #isAnnounced = false;
  #isClosing = false;
  /** While this server closes, the frames before this `seq` lead up to its `goodbye`. */
  #backlogEndSeq = 0;
  readonly #stopped = new AbortController();

  /** @param open passes the database to its argument as soon as it is open, or rejects */
  constructor(open: OpenDatabase, options: GroupOptions, listener: GroupListener) {
    this.#options = options;
    this.#listener = listener;
    this.#key = `${options.name}/${this.id}`;
    void this.#start(open);
  }

  get #isStopped(): boolean {
    return this.#stopped.signal.aborted;
  }

  async #start(open: OpenDatabase): Promise<void> {
    try {
      await open((db) => this.#attach(db));
    } catch (thrown) {
      // The database has failed to open, and no retry can change that.
      this.report(thrown);
      this.#stop();
    }
  }

  #attach(db: Database): void {
    // The server may have closed while the database was opening.
    for (const frame of this.#framesBeforeOpen.splice(0)) void this.#publishTo(db, frame);
    if (this.#isStopped) return;
    this.#db = db;
    this.#removeFlush = flushBeforeClose(db, () => this.#leaveWithDatabase());
    this.#retry((onLive) => this.#subscribe(db, onLive));
    this.#retry((onLive) => this.#watchServers(db, onLive));
  }

  /** Publishes the last messages, for which the closing database waits. */
  #leaveWithDatabase(): void {
    if (this.#isClosing) {
      this.#stop();
      return;
    }
    this.#listener.onLeave();
    // Without a `goodbye`, the other servers would assume a crash, and stop recovering their clients.
    this.send(GOODBYE);
    this.#stop();
    // A session, or a handle of `openShared`, leaves the connection and its ephemeral keys in place.
    if (this.#isAnnounced) void this.#deleteKey();
    this.#mustReportClosed = true;
    // A job that only emits has lost nothing, unless it emits again.
    if (this.#listener.acceptsClients()) this.#reportClosed();
  }

  #reportClosed(): void {
    if (!this.#mustReportClosed) return;
    this.#mustReportClosed = false;
    // An `onError` that throws must not interrupt the `close` of the database.
    queueMicrotask(() => this.report(createClosedError()));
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
    this.#reportClosed();
    if (this.#isStopped) return undefined;
    const encoded = encodeMessage(message);
    if (encoded instanceof RumeurError) {
      this.#fail(message, to, encoded);
      return undefined;
    }
    this.#writer.write(`${to} ${encoded}`);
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
    this.#reportClosed();
    this.#lastRequest++;
    const requestId = String(this.#lastRequest);
    const encoded = encodeMessage({ ...message, data: { ...message.data, requestId } });
    if (encoded instanceof RumeurError) return Promise.resolve(encoded);
    if (!this.#isStopped) this.#writer.write(`${ALL_SERVERS} ${encoded}`);
    return new Promise((resolve) => {
      const timer = setTimeout(() => request.timeOut(this.#outage), timeoutMs);
      const request = new GroupRequest(timer, onResponse, (error) => {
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
    this.#listener.onLeave();
    this.#isClosing = true;
    const outcome = this.request(GOODBYE);
    this.#writer.flush();
    this.#backlogEndSeq = this.#writer.nextSeq;
    this.report(await outcome);
    this.#stop();
    await waitAtMost(this.#deleteKey(), MAX_DELETE_WAIT_MS);
  }

  /** Uses a new session, so that membership never waits for earlier writes that a restarted peer has lost. */
  #openBucket(db: Database): Bucket {
    return db.session().bucket(this.#options.bucket);
  }

  async #deleteKey(): Promise<void> {
    try {
      if (this.#db) await this.#openBucket(this.#db).delete(this.#key);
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
    this.#writer.flush();
    this.#stopped.abort();
    this.#removeFlush?.();
    clearInterval(this.#timer);
    for (const server of this.otherServers) this.#remove(server);
    this.#finishStart();
  }

  /** Passes an error that has no caller to `onError`. */
  report(thrown: unknown): void {
    if (thrown !== undefined) this.#options.onError(toRumeurError(thrown));
  }

  /** Repeats a task until it succeeds, or until the group or the database is closed. */
  #retry(task: (onLive: () => void) => Promise<unknown>): void {
    const onFailure = (error: RumeurError): void => {
      this.report(error);
      this.#finishStart();
      if (error.code === 'CLOSED') this.#stop();
    };
    void resumeStream(task, onFailure, this.#stopped.signal);
  }

  async #read<T>(stream: AsyncStream<T>, onItem: (item: T) => void): Promise<void> {
    // The option `signal` would add a promise and a listener to each item.
    const cancel = whenAborted(this.#stopped.signal, () => void stream.return());
    try {
      for await (const item of stream) onItem(item);
    } finally {
      cancel();
    }
    // A stream ends without an error only if this group or the database is closed.
    throw createClosedError();
  }

  #publish(frame: Frame): void {
    if (this.#isStopped) return;
    this.#silentTicks ??= 0;
    if (this.#db) void this.#publishTo(this.#db, frame);
    else this.#framesBeforeOpen.push(frame);
  }

  async #publishTo(db: Database, frame: Frame): Promise<void> {
    try {
      await db.publish(this.#options.name, { from: this.id, ...frame });
      this.#outage = undefined;
      this.#silentTicks = undefined;
      // No server can respond to the `goodbye` before it has the earlier frames, and a slow transfer is no failure.
      if (frame.seq < this.#backlogEndSeq) {
        for (const request of this.#requests.values()) request.restartTimer();
      }
    } catch (thrown) {
      this.#outage = toRumeurError(thrown);
      this.#mustAnnounceLoss = true;
      this.report(thrown);
    }
  }

  async #subscribe(db: Database, onLive: () => void): Promise<void> {
    const stream = db.subscribe<Partial<Envelope> | null>(this.#options.name, {
      onStatus: (status) => {
        if (status === 'gap') this.#reportLoss();
      },
    });
    const reading = this.#read(stream, ({ message }) => {
      // The database works, even if a `publish` is waiting for a slow subscriber.
      if (this.#silentTicks !== undefined) this.#silentTicks = 0;
      if (isEnvelope(message) && message.from !== this.id) this.#receive(message);
    });
    await Promise.race([stream.ready, reading]);
    onLive();
    // This server has missed the messages since its previous subscription ended.
    if (this.#hasSubscribed) this.#reportLoss();
    this.#hasSubscribed = true;
    // The server joins only now, because the others expect it to respond.
    this.#announce(db);
    await reading;
  }

  #receive(envelope: Envelope): void {
    const { from } = envelope;
    const reader =
      this.#readers.get(from) ??
      new FrameReader({ onLine: (line) => this.#handleLine(from, line), onLoss: () => this.#reportLoss() });
    this.#readers.set(from, reader, 0);
    reader.read(envelope);
  }

  #reportLoss(): void {
    const hint = 'a connection was interrupted or overloaded; have the clients reload their state';
    this.#listener.onInterruption();
    this.report(
      new RumeurError('MESSAGES_LOST', 'messages of other Socket.IO servers may be lost', { hint }),
    );
  }

  #announce(db: Database): void {
    if (this.#isAnnounced) return;
    this.#isAnnounced = true;
    this.#retry(() => this.#openBucket(db).set(this.#key, process.pid, { ephemeral: true }));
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
    if (message.type === 'lost') this.#reportLoss();
    if (message.type === 'goodbye') this.#remove(from);
  }

  #watchServers(db: Database, onLive: () => void): Promise<void> {
    const prefix = `${this.#options.name}/`;
    // A restarted feed does not report the keys that were deleted while it was down.
    const unconfirmed = new Set(this.otherServers);
    if (this.#isAnnounced) unconfirmed.add(this.id);
    const feed = this.#openBucket(db).changes({ prefix, since: 'start' });
    return this.#read(feed, (item) => {
      if (item.upToDate) {
        for (const gone of unconfirmed) this.#onKeyDeleted(gone);
        unconfirmed.clear();
        onLive();
        this.#finishStart();
        return;
      }
      const server = item.key.slice(prefix.length);
      unconfirmed.delete(server);
      if (item.deleted) {
        this.#onKeyDeleted(server);
      } else if (server !== this.id && !this.otherServers.has(server)) {
        this.otherServers.add(server);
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

  /** Notices an outage even if no call fails, as with a frozen peer, or a client that retries. */
  #checkSilence(): void {
    if (this.#silentTicks === undefined) return;
    this.#silentTicks++;
    if (this.#silentTicks < MAX_SILENT_TICKS) return;
    this.#outage ??= new RumeurError('PEER_UNREACHABLE', 'the database does not respond');
    // No response can arrive, so a longer wait would only delay the exit of the process.
    if (this.#isClosing) {
      for (const request of this.#requests.values()) request.timeOut(this.#outage);
    }
  }

  #tick(): void {
    this.#checkSilence();
    // The wait for the servers must end before the first requests time out.
    if (performance.now() - this.#startedAt > this.#options.timeoutMs / 2) this.#finishStart();
    if (this.#db && this.#hasSubscribed) this.#announce(this.#db);
    if (this.#mustAnnounceLoss) {
      this.#mustAnnounceLoss = false;
      this.send({ type: 'lost', data: {} });
    }
    this.#readers.sweep();
    this.#listener.onTick();
  }
}
