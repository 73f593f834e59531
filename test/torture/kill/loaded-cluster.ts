import { Random } from '../../../src/model/base/random.ts';
import { type Attempt, WritingClient, UnansweredAttempts } from './clients.ts';
import { BUCKET_NAMES, KillTestbed, type PeerSlot } from './testbed.ts';
import { findErrors } from './logs.ts';
import { dumpPeer, serializeDump } from './peer-dump.ts';
import { eventually } from '../../tools/eventually.ts';
import { locateProgram, scratch } from '../tools/paths.ts';
import { createCheckers } from './checkers/create-checkers.ts';

/** The bucket used for imports. No client writes to it. */
export const IMPORTED = 'imported';
const CLIENTS = 6;
const PAUSE_MS = 4;
/** Peers must converge within this many milliseconds. */
const CONVERGENCE_MS = 10_000;
const JOIN_MS = 30_000;
const PORT_ATTEMPTS = 3;

/** An acknowledged write, which must be on the disk of the peer that acknowledged it. */
export interface Acknowledged {
  readonly bucket: string;
  readonly version: string;
}

/** A client that reports which peer acknowledged each write. */
class RecordingClient extends WritingClient {
  onAcknowledged: (slot: Attempt['slot'], acknowledged: Acknowledged) => void = () => undefined;

  override async call(event: string, ...args: unknown[]): Promise<Attempt> {
    const attempt = await super.call(event, ...args);
    if (!attempt.ack?.ok || event === 'get') return attempt;
    const { version } = attempt.ack.value as { version?: string };
    const { bucket = 'default' } = (args.at(-1) ?? {}) as { bucket?: string };
    if (version !== undefined) this.onAcknowledged(attempt.slot, { bucket, version });
    return attempt;
  }
}

/**
 * A cluster of three real, durable peers. Clients generate load on buckets of every policy, and the
 * acknowledged writes are recorded.
 */
export class LoadedCluster {
  readonly testbed: KillTestbed;
  readonly unanswered = new UnansweredAttempts();
  /**
   * For each peer slot, the writes that the peer has acknowledged since it last started with an empty store.
   */
  readonly acknowledged = new Map<number, Acknowledged[]>();
  readonly problems: string[] = [];
  readonly #checkers = createCheckers();
  readonly #clients: readonly RecordingClient[];
  #running: Promise<unknown> = Promise.resolve();

  private constructor(testbed: KillTestbed, random: Random) {
    this.testbed = testbed;
    this.#clients = Array.from({ length: CLIENTS }, (_, i) => {
      const own = Random.fromNumber(random.uint32());
      const client = new RecordingClient(
        `c${i}`,
        testbed,
        own,
        this.unanswered,
        this.#checkers,
        this.problems,
      );
      client.onAcknowledged = (slot, acknowledged) => this.#record(slot, acknowledged);
      return client;
    });
  }

  /**
   * Starts the peers and the load. Retries with other ports if one is in use.
   * @param environments extra environment variables, by slot
   */
  static async open(...options: Parameters<typeof LoadedCluster.openOnce>): Promise<LoadedCluster> {
    for (let attempt = 1; ; attempt++) {
      try {
        return await LoadedCluster.openOnce(...options);
      } catch (error) {
        if (attempt === PORT_ATTEMPTS || !String(error).includes('already in use')) throw error;
      }
    }
  }

  private static async openOnce(
    random: Random,
    environments: readonly NodeJS.ProcessEnv[] = [],
  ): Promise<LoadedCluster> {
    // A RAM disk is sufficient here. Killing a process does not lose the data that it has already written,
    // regardless of the file system.
    const testbed = await KillTestbed.open(3, { buckets: { [IMPORTED]: { policy: 'lww' } } }, scratch());
    const world = new LoadedCluster(testbed, random);
    for (const { peer, number } of testbed.slots) {
      peer.env = environments[number] ?? {};
      peer.program = locateProgram('kill/peer-main.ts');
    }
    try {
      await Promise.all(testbed.slots.map((slot) => testbed.start(slot)));
      await world.#waitForMembers();
    } catch (error) {
      await testbed.close();
      throw error;
    }
    world.#running = Promise.all(world.#clients.map((client) => client.run(PAUSE_MS)));
    return world;
  }

  /**
   * Waits until each peer knows the others as members. A write of an unknown peer can outlive a later delete
   * (rule "late writes" in docs/internals/replication.md), which the checkers would report.
   */
  async #waitForMembers(): Promise<void> {
    const peers = this.testbed.slots.map(({ peer }) => peer);
    for (const peer of peers) {
      const knowsOthers = (): boolean => {
        const joins = peer.log.split('\n').filter((line) => line.includes('member-joined'));
        return peers.every(({ id }) => id === peer.id || joins.some((line) => line.includes(id)));
      };
      await eventually(`${peer.name} knows all members`, knowsOthers, { withinMs: JOIN_MS, everyMs: 50 });
    }
  }

  get operations(): number {
    return this.#clients.reduce((sum, { acknowledged }) => sum + acknowledged, 0);
  }

  #record(slot: number, acknowledged: Acknowledged): void {
    const list = this.acknowledged.get(slot) ?? [];
    list.push(acknowledged);
    this.acknowledged.set(slot, list);
  }

  /** Stops the load, and waits until the peers converge or one of them has deferred writes. */
  async settle(): Promise<'converged' | 'deferred'> {
    await this.#stop();
    return eventually(
      'all peers converge, or defer writes',
      async () => {
        const statuses = await Promise.all(this.testbed.slots.map((slot) => this.testbed.status(slot)));
        if (statuses.some(({ deferredUntil = {} }) => Object.keys(deferredUntil).length > 0)) {
          return 'deferred';
        }
        await this.#isConverged();
        return 'converged';
      },
      { withinMs: CONVERGENCE_MS, everyMs: 50 },
    );
  }

  /** Stops the load, waits until the peers converge, and returns the problems in their data. */
  async check(): Promise<string[]> {
    await this.#stop();
    const { slots } = this.testbed;
    await eventually('all peers converge', () => this.#isConverged(), {
      withinMs: CONVERGENCE_MS,
      everyMs: 50,
    });
    const [first, ...others] = slots;
    const snapshot = await dumpPeer(first as PeerSlot);
    for (const checker of this.#checkers) this.problems.push(...checker.check(snapshot));
    const texts = new Set(serializeDump(snapshot));
    for (const other of others) {
      const different = serializeDump(await dumpPeer(other)).filter((text) => !texts.has(text));
      if (different.length > 0) {
        this.problems.push(`${other.peer.name} holds different data: ${different.join(' | ')}`);
      }
    }
    return [...this.problems, ...findErrors(this.testbed)];
  }

  async #stop(): Promise<void> {
    for (const client of this.#clients) client.stop();
    await this.#running;
  }

  async #isConverged(): Promise<boolean> {
    const statuses = await Promise.all(this.testbed.slots.map((slot) => this.testbed.status(slot)));
    const states = statuses.map(({ buckets }) =>
      JSON.stringify([...BUCKET_NAMES, IMPORTED].map((name) => [buckets[name]?.hash, buckets[name]?.keys])),
    );
    if (new Set(states).size === 1) return true;
    const deferred = statuses.map(({ deferredUntil = {} }) => deferredUntil);
    throw new Error(`${states.join('\n')} deferred: ${JSON.stringify(deferred)}`);
  }

  async close(): Promise<void> {
    await this.#stop();
    await this.testbed.close();
  }
}
