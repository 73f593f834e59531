/** Runs one connector while it holds the connector's lock. See docs/internals/decisions.md. */
import { hostname } from 'node:os';
import * as z from 'zod';
import { sleep, unlessAborted, waitAtMost } from '../plumbing/async/abort.ts';
import type { Bucket, Database } from '../contract/database.ts';
import type { Lock } from '../contract/types/locks.ts';
import type { AbortOption, KeyValue } from '../contract/types/options.ts';
import { RumeurError, toRumeurError } from '../model/base/errors.ts';
import { parseCheckpoint } from './checkpoint.ts';
import { ClaimedState } from './claimed-state.ts';
import {
  type ConnectorDefinition,
  parseConnector,
  type ParsedConnector,
} from '../contract/connectors/definition.ts';
import { SinkDelivery } from './sink-delivery.ts';
import { loadSink, loadTransform } from './load-sink.ts';
import { ConnectorMonitor } from './monitor.ts';
import { FEED_TIME_FACTOR } from './record-retries.ts';
import { RecordBuilder } from './records.ts';
import type { Sink } from '../contract/connectors/sink.ts';
import {
  type ConnectorRequestKind,
  ensureStateBucket,
  findStateBucket,
  hasRivalClaim,
  removeRivalClaims,
  toRequestKey,
  toStatusKey,
} from './state-bucket.ts';
import { createChildController, TargetSession } from './target-session.ts';
import { addJitter } from '../plumbing/async/retry.ts';
import { getBackoffMs } from '../model/base/backoff.ts';

const BACKOFF = { firstMs: 100, maxMs: 10_000 };
const MAX_RETRY_AFTER_MS = 3_600_000;
const LOCK_RETRY_MS = 1000;
/** The intervals between status updates: if the state has changed, if only counts have, and otherwise. */
const STATUS_TICK_MS = 200;
const STATUS_COUNTS_MS = 1000;
const STATUS_HEARTBEAT_MS = 5000;

const recordKeys = z.array(z.object({ bucket: z.string(), key: z.string() }));

/** The pending requests of a connector, as rows of the state bucket. */
type Requests = ReadonlyMap<ConnectorRequestKind, KeyValue<unknown>>;

/** The options of `runConnector`. Abort `signal` to stop the runner. */
export interface RunConnectorOptions extends AbortOption {
  /** The name of this runner in the status. Default: the host name and the process id. */
  readonly runnerName?: string | undefined;
  /** Receives the log lines, which contain no credentials. Default: none are logged. */
  readonly onLog?: ((level: 'info' | 'warn', message: string) => void) | undefined;
}

/**
 * Runs a connector until `signal` is aborted or the database is closed, and then resolves. Any number of
 * processes may run the same name: one holds the lock, and the others wait to take over. The runner retries
 * after every failure, which it logs and shows in the status. It needs the grant `admin *:*`.
 * @param name 1 to 64 characters from `a-z 0-9 _ -`
 * @throws `CONFIG_INVALID` for an invalid definition
 */
export async function runConnector(
  db: Database,
  name: string,
  definition: ConnectorDefinition,
  {
    signal = new AbortController().signal,
    runnerName = `${hostname()}:${process.pid}`,
    onLog,
  }: RunConnectorOptions = {},
): Promise<void> {
  const connector = parseConnector(name, definition);
  const isStopped = (): boolean => signal.aborted;
  let lastError;
  while (!isStopped()) {
    const monitor = new ConnectorMonitor(connector, runnerName, onLog);
    try {
      const bucket = await ensureStateBucket(db, signal);
      const options = { bucket: bucket.name, ttlMs: connector.lockTtlMs, signal };
      await db.locks.request(`connector/${name}`, options, (lock) =>
        new Runner(db, bucket, connector, monitor, lock, signal).run(),
      );
    } catch (thrown) {
      const error = toRumeurError(thrown);
      if (isStopped() || error.code === 'CLOSED') return;
      lastError = monitor.report('is not running here, and will retry', error, lastError);
      await sleep(LOCK_RETRY_MS, signal);
    }
  }
}

/** Returns the delay that the target has requested, or 0. */
function getRetryAfterMs({ details }: RumeurError): number {
  const requestedMs = Number(details?.['retryAfterMs']);
  return Number.isNaN(requestedMs) ? 0 : Math.min(requestedMs, MAX_RETRY_AFTER_MS);
}

/** Runs a connector until it loses the lock. Each attempt opens the sink and resumes from the checkpoint. */
class Runner {
  readonly #db: Database;
  readonly #bucket: Bucket<unknown>;
  readonly #connector: ParsedConnector;
  readonly #monitor: ConnectorMonitor;
  readonly #lock: Lock;
  readonly #ending: AbortController;
  #attempt: AbortController | undefined;
  #sink: Sink | undefined;
  #isTargetFull = false;
  #nextRoomSweepAt = 0;

  constructor(
    db: Database,
    bucket: Bucket<unknown>,
    connector: ParsedConnector,
    monitor: ConnectorMonitor,
    lock: Lock,
    signal: AbortSignal,
  ) {
    this.#db = db;
    this.#bucket = bucket;
    this.#connector = connector;
    this.#monitor = monitor;
    this.#lock = lock;
    this.#ending = createChildController(signal, lock.signal);
  }

  /** Runs until the lock is lost, the caller aborts or a task fails. @throws that reason */
  async run(): Promise<void> {
    this.#monitor.log('info', 'is now running here');
    const tasks = [this.#watchRequests(), this.#publishStatus(), this.#repeatAttempts()];
    const stopAll = (thrown: unknown): void => this.#ending.abort(thrown);
    await Promise.all(tasks.map((task) => task.catch(stopAll)));
    this.#monitor.state = 'stopped';
    if (!this.#lock.signal.aborted) {
      const status = this.#monitor.buildStatus();
      await waitAtMost(this.#writeStatus(status), STATUS_COUNTS_MS);
    }
    this.#ending.signal.throwIfAborted();
  }

  /** An attempt reads the requests when it starts, so each new request ends the current attempt. */
  async #watchRequests(): Promise<void> {
    const { name } = this.#connector;
    const options = { prefix: toRequestKey(name, ''), since: 'start', signal: this.#ending.signal };
    for await (const { key, deleted } of this.#bucket.changes(options)) {
      if (key === undefined) continue;
      // The runner deletes the requests that it has handled. Only a deleted pause is a new request.
      const isHandled = deleted && key !== toRequestKey(name, 'pause');
      if (!isHandled) this.#attempt?.abort();
    }
  }

  async #publishStatus(): Promise<void> {
    const { signal } = this.#ending;
    let last = { at: 0, summary: '', counts: '' };
    while (!signal.aborted) {
      const status = this.#monitor.buildStatus();
      const summary = [status.state, status.lastError?.message, status.deadLetters].join();
      const counts = [status.delivered, status.lagMs].join();
      const intervalMs = counts === last.counts ? STATUS_HEARTBEAT_MS : STATUS_COUNTS_MS;
      const isDue = performance.now() - last.at >= intervalMs;
      if (isDue || summary !== last.summary) {
        last = { at: performance.now(), summary, counts };
        await unlessAborted(this.#lock.signal, () => this.#writeStatus(status, signal));
        // Only the oldest definition of the state bucket is valid. If the lookup fails, assume that it is this one.
        const oldest = await findStateBucket(this.#db, { signal }).catch(() => this.#bucket);
        if (oldest?.name !== this.#bucket.name) {
          throw new RumeurError('BUCKET_CONFLICT', 'the state bucket has been replaced');
        }
      }
      await sleep(STATUS_TICK_MS, signal);
    }
  }

  /** Ignores errors, so that delivery continues. If the state bucket stays unavailable, the lock expires. */
  async #writeStatus(status: object, signal?: AbortSignal): Promise<void> {
    await this.#bucket.set(toStatusKey(this.#connector.name), status, { signal }).catch(() => undefined);
  }

  async #repeatAttempts(): Promise<void> {
    let failures = 0;
    while (!this.#ending.signal.aborted) {
      const attempt = createChildController(this.#ending.signal);
      this.#attempt = attempt;
      try {
        await this.#runAttempt(attempt.signal);
      } catch (thrown) {
        if (attempt.signal.aborted) continue;
        const error = toRumeurError(thrown);
        // The backoff starts over if the attempt had recovered from the last failure.
        failures = this.#monitor.failure ? failures + 1 : 1;
        const backoffMs = addJitter(getBackoffMs(BACKOFF, failures));
        this.#monitor.recordFailure(error);
        this.#isTargetFull = error.details?.['isFull'] === true;
        const delayMs = Math.max(backoffMs, getRetryAfterMs(error));
        await sleep(delayMs, attempt.signal);
      } finally {
        attempt.abort();
      }
    }
  }

  /** Runs until it fails or is aborted. */
  async #runAttempt(signal: AbortSignal): Promise<void> {
    const connector = this.#connector;
    const monitor = this.#monitor;
    const requests = await this.#readRequests(signal);
    const resync = requests.get('resync');
    const isTakeover = await this.#decideTakeover(requests, signal);
    const state = new ClaimedState(this.#bucket, connector, signal);
    await state.claim(isTakeover);
    monitor.counts.deadLetters = state.deadLetters.size;
    monitor.state = requests.has('pause') ? 'paused' : 'starting';
    monitor.behindSince ??= Date.now();
    if (requests.has('pause')) {
      const forever = new Promise<void>(() => undefined);
      return unlessAborted(signal, () => forever);
    }

    this.#sink ??= await unlessAborted(signal, () => loadSink(connector));
    const sink = this.#sink;
    const transform = await unlessAborted(signal, () => loadTransform(connector));
    const records = new RecordBuilder(
      connector,
      transform,
      { hasIds: sink.storesCheckpoint !== true },
      signal,
    );
    const target = new TargetSession(sink, connector, signal);
    const checkLock = (): void => this.#lock.signal.throwIfAborted();
    try {
      checkLock();
      const fence = { scope: state.record.scope, token: this.#lock.fencingToken };
      const atTarget = await target.open({
        source: this.#db,
        readSecret: monitor.secrets.read,
        fence,
        isTakeover,
      });
      const committed = sink.storesCheckpoint === true ? atTarget : state.record.checkpoint;
      let isResync = resync !== undefined || isTakeover;
      if (committed === undefined) {
        // A runner with another state bucket may have delivered keys to the target, which then needs a sweep.
        const hasRival = await hasRivalClaim(this.#db, connector.name, signal);
        if (hasRival) isResync = true;
      }
      const checkpoint = parseCheckpoint(committed, connector, isResync);
      const source = this.#resumeSession(checkpoint.session);
      const context = { source, connector, sink, records, monitor, signal, target, state, checkLock };
      const delivery = new SinkDelivery(context, checkpoint, committed);
      if (resync) {
        await delivery.commit([]);
        await state.removeDeadLetters([...state.deadLetters.values()]);
        await this.#finishRequest(resync, signal);
      }
      await this.#makeRoomIfDue(delivery);
      await this.#refreshRequestedKeys(requests, state, delivery, signal);
      await delivery.run();
    } finally {
      await target.close();
    }
  }

  async #readRequests(signal: AbortSignal): Promise<Requests> {
    const prefix = toRequestKey(this.#connector.name, '');
    const rows = await this.#bucket.entries({ prefix, consistency: 'linearizable', signal }).toArray();
    const getKind = (key: string): ConnectorRequestKind => key.slice(prefix.length) as ConnectorRequestKind;
    return new Map(rows.map((row) => [getKind(row.key), row]));
  }

  /** Returns whether this attempt may replace a fence of another scope at the target. */
  async #decideTakeover(requests: Requests, signal: AbortSignal): Promise<boolean> {
    if (this.#monitor.failure?.code !== 'CONNECTOR_FENCED') return false;
    // An operator has requested the takeover.
    if (requests.get('resync')?.value === 'takeover') return true;
    // The fence may be from a runner of this cluster that used another state bucket.
    return removeRivalClaims(this.#db, this.#bucket, this.#connector.name, signal);
  }

  /** Delivers the dead letters for a `retry` request, and the keys that a `repair` request lists. */
  async #refreshRequestedKeys(
    requests: Requests,
    state: ClaimedState,
    delivery: SinkDelivery,
    signal: AbortSignal,
  ): Promise<void> {
    const retry = requests.get('retry');
    const repair = requests.get('repair');
    if (!retry && !repair) return;
    const retriedKeys = retry ? [...state.deadLetters.values()] : [];
    const repairedKeys = recordKeys.safeParse(repair?.value).data ?? [];
    await delivery.refresh([...retriedKeys, ...repairedKeys]);
    if (retry) await this.#finishRequest(retry, signal);
    if (repair) await this.#finishRequest(repair, signal);
  }

  async #makeRoomIfDue(delivery: SinkDelivery): Promise<void> {
    const startedAt = performance.now();
    if (!this.#isTargetFull || startedAt < this.#nextRoomSweepAt) return;
    this.#isTargetFull = false;
    await delivery.makeRoom();
    const endedAt = performance.now();
    this.#nextRoomSweepAt = endedAt + FEED_TIME_FACTOR * (endedAt - startedAt);
  }

  /** Starts a new session if the token is damaged. Only the cursors then detect a lagging peer. */
  #resumeSession(token: string | undefined): Database {
    try {
      return this.#db.session(token);
    } catch (thrown) {
      this.#monitor.report('starts a new session', toRumeurError(thrown));
      return this.#db.session();
    }
  }

  /** Deletes a handled request. It fails if an operator has sent it again, so the next attempt repeats it. */
  async #finishRequest({ key, version }: KeyValue<unknown>, signal: AbortSignal): Promise<void> {
    await this.#bucket.delete(key, { ifVersion: version, signal });
  }
}
