/** Runs the connectors of a peer's config, and reads the status of all connectors. It is loaded on demand. */
import { setTimeout as sleep } from 'node:timers/promises';
import type { Logger } from 'pino';
import { CallGuard } from '../client/call-guard.ts';
import { Lifetime } from '../client/lifetime.ts';
import type { Config } from '../config/config.ts';
import { type ConnectorDefinition, listConnectors, runConnector } from '../connectors/index.ts';
import { createChildController } from '../connectors/target-session.ts';
import { unlessAborted, waitAtMost } from '../plumbing/async/abort.ts';
import type { Database } from '../contract/database.ts';
import type { Invoker } from '../contract/invoker.ts';
import type { ConnectorStatus } from '../contract/schemas/connectors.ts';
import { toRumeurError } from '../model/base/errors.ts';
import type { Dispatcher } from '../services/dispatcher.ts';
import { createLocalInvoker } from './local-invoker.ts';
import { createDatabase } from '../client/create-database.ts';

/** A scrape or a cluster status waits this long for a state bucket that another peer holds. */
const MAX_READ_MS = 1000;
/** A stopping peer waits this long for its runners to release their locks. Otherwise the locks expire. */
const MAX_STOP_MS = 500;
const HEALTH_CHECK_MS = 1000;
/** A peer that cannot store releases the locks of its connectors this often. */
const HANDOVER_INTERVAL_MS = 60_000;
/** It requests them again after this pause, in case no other runner exists. */
const HANDOVER_PAUSE_MS = 2000;

const createInvoker = (dispatcher: Dispatcher): Invoker =>
  createLocalInvoker(dispatcher, () => Promise.resolve());

/** Returns `null` if the state bucket cannot be read in time. The bucket's own warnings give the reason. */
export function readConnectors(dispatcher: Dispatcher): Promise<ConnectorStatus[] | null> {
  const guard = new CallGuard(createInvoker(dispatcher), new Lifetime());
  const db = createDatabase(guard);
  return listConnectors(db, { signal: AbortSignal.timeout(MAX_READ_MS) }).catch(() => null);
}

export interface ConnectorHostDependencies {
  readonly config: Config;
  readonly dispatcher: Dispatcher;
  readonly logger: Logger;
}

/** A failure of a connector is logged, and never reaches the peer. */
export class ConnectorHost {
  readonly #dependencies: ConnectorHostDependencies;
  readonly #stopping = new AbortController();
  readonly #db: Database;
  readonly #runs: readonly Promise<void>[];

  constructor(dependencies: ConnectorHostDependencies) {
    this.#dependencies = dependencies;
    const lifetime = new Lifetime(undefined, undefined, ({ code, message, hint }) =>
      dependencies.logger.warn({ event: 'connector', code, hint }, message),
    );
    const guard = new CallGuard(createInvoker(dependencies.dispatcher), lifetime);
    this.#db = createDatabase(guard);
    const connectors = Object.entries(dependencies.config.connectors ?? {});
    this.#runs = connectors.map(([name, definition]) => this.#run(name, definition as ConnectorDefinition));
  }

  async close(): Promise<void> {
    this.#stopping.abort();
    await waitAtMost(Promise.all(this.#runs), MAX_STOP_MS);
    await this.#db.close();
  }

  async #run(name: string, definition: ConnectorDefinition): Promise<void> {
    const { dispatcher, logger } = this.#dependencies;
    const { status } = dispatcher.defaultCaller.services;
    const { signal } = this.#stopping;
    const fields = { event: 'connector', connector: name };
    try {
      // A peer that has not caught up could create a second state bucket, or sweep keys that it lacks.
      await unlessAborted(signal, () => status.whenReady(Infinity));
      for (;;) {
        const isSick = await this.#runUntilSick(name, definition);
        if (!isSick) return;
        logger.warn(fields, `this peer cannot store, so other runners of connector ${name} go first`);
        await sleep(HANDOVER_PAUSE_MS, undefined, { signal });
      }
    } catch (thrown) {
      if (signal.aborted) return;
      const { code, message, hint } = toRumeurError(thrown);
      logger.error({ ...fields, code, hint }, `connector ${name} does not run at this peer: ${message}`);
    }
  }

  /** Returns whether the run has ended because this peer cannot store. Otherwise the peer is stopping. */
  async #runUntilSick(name: string, definition: ConnectorDefinition): Promise<boolean> {
    const { config, dispatcher, logger } = this.#dependencies;
    const { inspector } = dispatcher.defaultCaller.services.engine;
    const run = createChildController(this.#stopping.signal);
    // The first handover happens at once. Only a repeated one waits for the interval.
    const nextHandoverAt = inspector.canStore ? 0 : performance.now() + HANDOVER_INTERVAL_MS;
    const timer = setInterval(() => {
      if (!inspector.canStore && performance.now() >= nextHandoverAt) run.abort();
    }, HEALTH_CHECK_MS).unref();
    try {
      await runConnector(this.#db, name, definition, {
        signal: run.signal,
        runnerName: config.name,
        onLog: (level, message) => logger[level]({ event: 'connector', connector: name }, message),
      });
      return run.signal.aborted && !this.#stopping.signal.aborted;
    } finally {
      clearInterval(timer);
    }
  }
}
