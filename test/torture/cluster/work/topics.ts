/** The peers publish numbered messages through every fault, and each library client subscribes to them. */
import type { Database } from '../../../../src/index.ts';
import { Choices } from '../choices.ts';
import { describeError } from '../recorder.ts';
import type { PooledClient } from '../testbed/client-pool.ts';
import type { Deployment } from '../testbed/deployment.ts';
import type { OperatedPeer } from '../testbed/operated-peer.ts';
import { type SubscriberEvent, TopicModel } from '../topic-model.ts';
import type { ClusterWorkload } from './workload.ts';

const TOPIC = 'numbers';

interface Subscriber {
  readonly events: SubscriberEvent[];
  stop(): Promise<unknown>;
}

class TopicWorkload implements ClusterWorkload {
  readonly ownChoices: Choices;
  readonly #deployment: Deployment;
  readonly #model = new TopicModel<object | undefined>();
  readonly #subscribers = new Map<PooledClient<Database>, Subscriber>();
  readonly #publishingPeers = new Set<OperatedPeer>();
  #lastMessage = 0;

  constructor(deployment: Deployment) {
    this.#deployment = deployment;
    this.ownChoices = new Choices(deployment.plan.seed);
  }

  async work(choose: Choices): Promise<void> {
    const { availability, clients, recorder } = this.#deployment;
    // In this fault, `checkTopic` needs quiet publishers, because a later message would reveal the gap.
    if (availability.step?.fault === 'isolate-all') return;
    const peer = choose.oneIfAny(
      clients.peers.filter((each) => each.run && !this.#publishingPeers.has(each)),
    );
    if (!peer) return;
    const { run } = peer;
    this.#lastMessage++;
    const message = this.#lastMessage;
    const call = { text: `http@${peer.name} publish ${message}`, features: [], mayFailWith: () => false };
    this.#publishingPeers.add(peer);
    const { status } = await recorder.call(call, () =>
      peer.admin.send('POST', `/topics/${TOPIC}`, {}, message),
    );
    this.#publishingPeers.delete(peer);
    // After a restart during the call, either process may have published the message.
    if (status === 'acknowledged' && peer.run === run) this.#model.acknowledge(run, message);
  }

  async #subscribe(client: PooledClient<Database>): Promise<void> {
    const { recorder } = this.#deployment;
    const events: SubscriberEvent[] = [];
    const onStatus = (status: string): void => {
      recorder.log(`subscriber ${client.name} ${status}`);
      if (status === 'gap') events.push({ excusedUpTo: this.#lastMessage });
    };
    const messages = client.db.subscribe<number>(TOPIC, { onStatus });
    await messages.ready;
    events.push({ excusedUpTo: this.#lastMessage });
    this.#subscribers.set(client, { events, stop: () => messages.return() });
    const read = async (): Promise<void> => {
      for await (const { message } of messages) {
        events.push({ message });
        recorder.use(['topics']);
      }
    };
    read().catch((error: unknown) => {
      const text = `subscriber ${client.name} ended with ${describeError(error)}`;
      if (recorder.isHealthy) recorder.failWithError(`stream ended in a healthy cluster: ${text}`);
      else recorder.log(text);
      // The error has reported the loss of all later messages. The next checkpoint subscribes again.
      this.#subscribers.delete(client);
    });
  }

  async findViolations(): Promise<string[]> {
    const { clients, peers } = this.#deployment;
    const running = peers.map(({ run }) => run);
    const violations: string[] = [];
    for (const client of clients.library) {
      if (!this.#subscribers.has(client)) await this.#subscribe(client);
      const events = this.#subscribers.get(client)?.events;
      const loss = events && this.#model.findUnreportedLoss(events, running);
      if (loss) violations.push(`unreported gap: subscriber ${client.name} ${loss}`);
    }
    return violations;
  }

  async stop(): Promise<void> {
    await Promise.all([...this.#subscribers.values()].map((subscriber) => subscriber.stop()));
    this.#subscribers.clear();
  }
}

/** The second caller keeps publishing while the first waits for a frozen or unreachable peer. */
export function createTopicWorkloads(deployment: Deployment): ClusterWorkload[] {
  const topics = new TopicWorkload(deployment);
  return [topics, { ownChoices: topics.ownChoices, work: (choose) => topics.work(choose) }];
}
