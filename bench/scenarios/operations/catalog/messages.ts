/** Messages and changes. A call ends when all its receivers, which are in the calling process, have it. */
import { setTimeout } from 'node:timers/promises';
import type { Redis } from 'ioredis';
import type { Database } from '../../../../src/index.ts';
import { eventually } from '../../../../test/tools/eventually.ts';
import { openRedisClient } from '../callers/own-connections.ts';
import { Deliveries } from '../deliveries.ts';
import { listKeys, parseJson, SMALL_DOCUMENT, times } from '../fixtures.ts';
import { check, type Input, type Operation, type Prepare, type Workload } from '../operation.ts';

const RECEIVERS: Input = { unit: 'receivers', small: 1, large: 100 };
const START_POLL_MS = 50;

/** Lists the topic of each subscription. Messages go to the topic that is named as the prefix. */
type ListTopics = (workload: Workload) => string[];

const listSameTopic: ListTopics = ({ prefix, size }) => times(size, () => prefix);
const listOtherTopics: ListTopics = ({ prefix, size }) => [prefix, ...listKeys(prefix, size)];

const buildMessage = (index: number) => ({ ...SMALL_DOCUMENT, index });

const expectCopies = (topics: readonly string[], { prefix }: Workload): Deliveries =>
  new Deliveries(topics.filter((topic) => topic === prefix).length);

function publishTo(listTopics: ListTopics): Prepare<Database> {
  return async (db, workload) => {
    const topics = listTopics(workload);
    const deliveries = expectCopies(topics, workload);
    const subscriptions = topics.map((topic) => db.subscribe(topic));
    workload.atEnd(() => Promise.all(subscriptions.map((subscription) => subscription.return())));
    for (const subscription of subscriptions) void deliveries.follow(subscription, ({ message }) => message);
    await Promise.all(subscriptions.map(({ ready }) => ready));
    return (_, i) => deliveries.deliver(i, () => db.publish(workload.prefix, buildMessage(i)));
  };
}

/** Redis sends a connection one copy of a message, which each listener parses. */
async function subscribeInRedis(
  redis: Redis,
  workload: Workload,
  topics: readonly string[],
): Promise<Deliveries> {
  const deliveries = expectCopies(topics, workload);
  const listeners = Map.groupBy(topics, (topic) => topic);
  const subscriber = openRedisClient(redis, workload);
  subscriber.on('message', (topic: string, text: string) => {
    listeners.get(topic)?.forEach(() => deliveries.report(parseJson(text)));
  });
  await subscriber.subscribe(...listeners.keys());
  return deliveries;
}

function publishInRedisTo(listTopics: ListTopics): Prepare<Redis> {
  return async (redis, workload) => {
    const deliveries = await subscribeInRedis(redis, workload, listTopics(workload));
    return (_, i) =>
      deliveries.deliver(i, () => redis.publish(workload.prefix, JSON.stringify(buildMessage(i))));
  };
}

export const MESSAGE_OPERATIONS: readonly Operation[] = [
  {
    name: 'publish',
    input: RECEIVERS,
    library: publishTo(listSameTopic),
    redis: publishInRedisTo(listSameTopic),
  },
  {
    name: 'publish beside other topics',
    input: { unit: 'topics', small: 10, large: 500 },
    library: publishTo(listOtherTopics),
    redis: publishInRedisTo(listOtherTopics),
  },
  {
    name: 'publish without a receiver',
    http: (http) => async (topic) => {
      const { success } = await http.send('POST', `/topics/${topic}`, SMALL_DOCUMENT);
      check(success, true);
    },
    redis: (redis) => async (topic) => check(await redis.publish(topic, JSON.stringify(SMALL_DOCUMENT)), 0),
  },
  {
    name: 'set and watch',
    input: RECEIVERS,
    async library(db, { size, prefix, atEnd }) {
      const deliveries = new Deliveries(size);
      const watches = times(size, () => db.watch({ prefix }));
      atEnd(() => Promise.all(watches.map((watch) => watch.return())));
      // A watch has no signal that it has started, so a first change proves it.
      const started = Promise.all(watches.map((watch) => watch.next()));
      await eventually('all watches have started', async () => {
        await db.set(prefix, buildMessage(-1));
        return Promise.race([started, setTimeout(START_POLL_MS)]);
      });
      for (const watch of watches) void deliveries.follow(watch, ({ value }) => value);
      return (key, i) => deliveries.deliver(i, () => db.set(key, buildMessage(i)));
    },
    async redis(redis, workload) {
      const deliveries = await subscribeInRedis(redis, workload, listSameTopic(workload));
      return (key, i) => {
        const text = JSON.stringify(buildMessage(i));
        return deliveries.deliver(i, () =>
          Promise.all([redis.set(key, text), redis.publish(workload.prefix, text)]),
        );
      };
    },
  },
];
