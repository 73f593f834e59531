import { Readable } from 'node:stream';
import { getConnector, runConnector, type Sink, type SinkRecord } from '../../../../src/connectors/index.ts';
import type { Database } from '../../../../src/index.ts';
import type { Choices } from '../choices.ts';
import { formatValue } from '../format-value.ts';
import { findDifferences } from '../model.ts';
import { describeError } from '../recorder.ts';
import type { PooledClient } from '../testbed/client-pool.ts';
import type { Deployment } from '../testbed/deployment.ts';
import type { ClusterContents, ClusterWorkload } from './workload.ts';

export const CONNECTOR_NAME = 'copy';
/** The sink fails one in this many batches, which the connector must then deliver again. */
const SINK_FAILURE_INTERVAL = 20;

/** A connector from the `data-*` buckets into a table, which must end equal to the database. */
export class ConnectorWorkload implements ClusterWorkload {
  readonly #deployment: Deployment;
  readonly #table = new Map<string, SinkRecord>();
  #runner: { client: PooledClient<Database>; stopper: AbortController; finished: Promise<void> } | undefined;
  #writes = 0;

  constructor(deployment: Deployment) {
    this.#deployment = deployment;
  }

  /** Starts a runner, unless one is running on a client that is still open. */
  async start(choose: Choices): Promise<void> {
    const { clients, recorder } = this.#deployment;
    if (this.#runner && clients.all.includes(this.#runner.client)) return;
    await this.stop();
    const client = choose.one(clients.library);
    const stopper = new AbortController();
    const definition = { from: { bucket: 'data-*' }, to: this.#createSink() };
    recorder.log(`# start the connector on ${client.name}`);
    const running = runConnector(client.db, CONNECTOR_NAME, definition, { signal: stopper.signal });
    const finished = running.catch((error: unknown) => {
      if (clients.all.includes(client)) recorder.fail(`connector ended: ${describeError(error)}`);
    });
    this.#runner = { client, stopper, finished };
  }

  #createSink(): Sink {
    const { recorder } = this.#deployment;
    return {
      write: ({ records }) => {
        this.#writes++;
        if (this.#writes % SINK_FAILURE_INTERVAL === 0) {
          return Promise.reject(new Error('the target is down'));
        }
        for (const record of records) {
          const row = `${record.bucket} ${record.key}`;
          if (record.value === undefined) this.#table.delete(row);
          else this.#table.set(row, record);
          recorder.log(`connector ${row} is ${formatValue(record.value)}`);
          recorder.use(['connector']);
        }
        return Promise.resolve(undefined);
      },
      scan: () => Readable.from([[...this.#table.values()]]),
    };
  }

  async findViolations(contents: ClusterContents): Promise<string[]> {
    const status = this.#runner && (await getConnector(this.#runner.client.db, CONNECTOR_NAME));
    if (status?.state !== 'streaming') {
      return [`connector does not stream: ${String(status?.state)} ${JSON.stringify(status?.lastError)}`];
    }
    const expected = new Map<string, string>();
    for (const [bucket, entries] of contents) {
      if (!bucket.startsWith('data-')) continue;
      for (const [key, value] of entries) expected.set(`${bucket} ${key}`, value);
    }
    const copy = new Map([...this.#table].map(([row, { value }]) => [row, formatValue(value)]));
    return findDifferences(copy, expected).map((text) => `wrong connector target: ${text}`);
  }

  async stop(): Promise<void> {
    const runner = this.#runner;
    this.#runner = undefined;
    runner?.stopper.abort();
    await runner?.finished;
  }
}
