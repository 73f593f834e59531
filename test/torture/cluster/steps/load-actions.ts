/** Bursts of calls and messages, and values of all sizes. */
import { MAX_IN_FLIGHT } from '../../../../src/client/client-limits.ts';
import type { Database } from '../../../../src/index.ts';
import { type RunContext, waitForNoViolation } from '../checkpoint.ts';
import { describeError } from '../recorder.ts';
import type { PooledClient } from '../testbed/client-pool.ts';
import { UNMODELLED_PREFIX } from '../work/workload.ts';
import { operate, type OperatorAction } from './operator.ts';

/** The last length makes a value of the maximum size, because JSON adds two quotes. */
const VALUE_LENGTHS = [1, 1000, 70_000, 300_000, 2 ** 20 - 2];
const BURST_WRITES = 2000;
const BURST_CLIENTS = 4;
const BURST_READS = 600;
const PAGE = 'x'.repeat(50_000);
const MESSAGE_BURSTS = [
  { count: 5000, bytes: 1000 },
  { count: 150, bytes: 100_000 },
];

async function repeatAtOnce(length: number, call: (index: number) => Promise<unknown>): Promise<void> {
  const outcomes = await Promise.allSettled(Array.from({ length }, (_, index) => call(index)));
  const rejection = outcomes.find((outcome) => outcome.status === 'rejected');
  if (rejection) throw rejection.reason;
}

/** The checkpoint then compares the values at all peers. */
export const writeAllSizes: OperatorAction = ({ deployment, choose }) => ({
  async run() {
    for (const length of VALUE_LENGTHS) {
      const client = choose.one(deployment.clients.all);
      const bucket = choose.one(deployment.listBuckets(['lww', 'leader']));
      const key = `${UNMODELLED_PREFIX}size${length}`;
      await deployment.call({ feature: 'values', client, bucket }, `${key} set`, () =>
        client.db.set(key, 'x'.repeat(length), { bucket: bucket.name }),
      );
      // The HTTP client of this test sends only text.
      const binaryClient = deployment.clients.library.find((other) => other === client);
      if (!binaryClient) continue;
      const bytes = Buffer.alloc(Math.ceil(length / 2), length);
      await deployment.call({ feature: 'values', client, bucket }, `${key}-binary set`, () =>
        binaryClient.db.set(`${key}-binary`, bytes, { bucket: bucket.name }),
      );
    }
  },
});

async function sendBursts({ deployment, choose }: RunContext, client: PooledClient<Database>): Promise<void> {
  const bucket = choose.one(deployment.listBuckets(['lww', 'leader']));
  const store = client.db.bucket(bucket.name);
  const target = { feature: 'values', client, bucket };
  const key = `${UNMODELLED_PREFIX}burst`;
  await deployment.call(target, `${key} set`, () => store.set(key, PAGE));
  await deployment.call(target, 'a burst of reads', () => repeatAtOnce(BURST_READS, () => store.get(key)));
  await deployment.call(target, 'a burst of writes', () =>
    repeatAtOnce(BURST_WRITES, (index) => store.set(`${key}${index}`, index)),
  );
}

/** This burst cannot hide a refusal, because it runs before the fault and its client counts the retries. */
async function readThroughOneUrl({ deployment, choose }: RunContext): Promise<void> {
  const db = await deployment.clients.connectTo(choose.one(deployment.peers));
  const key = `${UNMODELLED_PREFIX}page`;
  const call = { text: 'a burst of reads through one URL', features: ['one-url'], mayFailWith: () => false };
  await deployment.recorder.call(call, async () => {
    await db.set(key, PAGE);
    await repeatAtOnce(BURST_READS, () => db.get(key));
    const [endpoint] = await db.endpoints();
    if (endpoint?.requests !== 1 + BURST_READS) throw new Error('the peer has refused a part of the burst');
  });
  await db.close();
}

/** Several clients with one token fill their windows at one peer. No call may fail, and no stream may notice. */
async function writeWithOneToken({ deployment, choose }: RunContext): Promise<void> {
  const { clients, recorder } = deployment;
  const peer = choose.one(deployment.peers);
  await using bystander = await clients.connectTo(peer);
  const topic = 'after-the-burst';
  const onStatus = (status: string): void => {
    if (status === 'disconnected') recorder.fail('a burst has disconnected another client');
  };
  const messages = bystander.subscribe(topic, { onStatus });
  const call = { text: 'bursts of clients with one token', features: ['one-url'], mayFailWith: () => false };
  await recorder.call(call, async () => {
    await messages.ready;
    await repeatAtOnce(BURST_CLIENTS, async () => {
      await using db = await clients.connectTo(peer);
      await repeatAtOnce(MAX_IN_FLIGHT.calls, (index) => db.set(`${UNMODELLED_PREFIX}burst${index}`, index));
    });
    await bystander.publish(topic, null);
    await messages.next();
  });
}

export const burstCalls: OperatorAction = async (context) => {
  await readThroughOneUrl(context);
  await writeWithOneToken(context);
  const { choose, deployment } = context;
  return {
    async run() {
      await sendBursts(context, choose.one(deployment.clients.library));
      await operate(context, choose.one(deployment.permanentPeers), ['clients']);
    },
  };
};

/** Reads numbered messages. Each must be the next one, unless a gap was reported before it. */
class NumberedReader {
  readonly #messages;
  #next = 0;
  #isAfterGap = false;
  #problem: string | undefined;

  constructor(db: Database, topic: string) {
    this.#messages = db.subscribe<[number, string]>(topic, {
      onStatus: (status) => {
        if (status === 'gap') this.#isAfterGap = true;
      },
    });
    // An error also reports that the later messages are lost.
    this.#read().catch(() => {
      this.#isAfterGap = true;
    });
  }

  get ready(): Promise<void> {
    return this.#messages.ready;
  }

  async #read(): Promise<void> {
    for await (const { message } of this.#messages) {
      const [number] = message;
      const isExpected = this.#isAfterGap ? number >= this.#next : number === this.#next;
      if (!isExpected) this.#problem ??= `got message ${number} instead of ${this.#next}`;
      this.#next = number + 1;
      this.#isAfterGap = false;
    }
  }

  findProblem(count: number): string | undefined {
    if (this.#problem) return this.#problem;
    return this.#next >= count || this.#isAfterGap ? undefined : `got ${this.#next} of ${count} messages`;
  }

  async stop(): Promise<void> {
    await this.#messages.return();
  }
}

export const burstMessages: OperatorAction = async ({ deployment, choose }) => {
  const { clients, recorder } = deployment;
  const topic = `burst.${recorder.steps}`;
  const { count, bytes } = choose.one(MESSAGE_BURSTS);
  const publisher = choose.one(clients.library);
  const subscribers = await Promise.all(deployment.peers.map((peer) => clients.connectTo(peer)));
  const readers = subscribers.map((db) => new NumberedReader(db, topic));
  await Promise.all(readers.map(({ ready }) => ready));
  let published = 0;
  const findViolations = (): Promise<string[]> => {
    const problems = readers.flatMap((reader) => reader.findProblem(published) ?? []);
    return Promise.resolve(problems.map((problem) => `unreported gap: a subscriber ${problem}`));
  };
  return {
    // The last messages of a peer that dies are lost without a report.
    peers: deployment.peers,
    async run() {
      const text = 'x'.repeat(bytes);
      try {
        await repeatAtOnce(count, (number) => publisher.db.publish(topic, [number, text]));
        published = count;
      } catch (error) {
        if (recorder.isHealthy) {
          recorder.failWithError(`failure in a healthy cluster: publish: ${describeError(error)}`);
        }
      }
    },
    async finish() {
      try {
        // A message whose `publish` has failed is missing, but not lost.
        if (published > 0) await waitForNoViolation(deployment, findViolations);
      } finally {
        await Promise.all(readers.map((reader) => reader.stop()));
        await Promise.all(subscribers.map((db) => db.close()));
      }
    },
  };
};
