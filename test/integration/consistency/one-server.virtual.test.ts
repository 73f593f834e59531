/** Compares random histories of a healthy cluster with one server. `RUMEUR_SEEDS` runs more seeds. */
import { expect, test } from '@jest/globals';
import { Random } from '../../../src/model/base/random.ts';
import { KeyHistory, type NamedStore } from '../../tools/one-server/key-history.ts';
import { listSeeds } from '../../tools/seeds.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';
import { PlannedCluster, type Site, TARGETS } from './planned-cluster.ts';

useVirtualTime();

const TIMEOUT_MS = 600_000;
const PARALLEL_KEYS = 3;
/** One history may fit one server by chance, so the control goes on until it has found each violation. */
const MAX_CONTROL_SWEEPS = 20;

/** Random calls on ever new keys, with each kind of key and bucket in turn. */
class Traffic {
  readonly histories: KeyHistory<NamedStore>[] = [];
  /** The failed calls, except those whose peer was stopping. */
  readonly failures: string[] = [];
  readonly #cluster: PlannedCluster;
  readonly #random: Random;

  constructor(cluster: PlannedCluster, random: Random) {
    this.#cluster = cluster;
    this.#random = random;
  }

  /** By default, it uses one new key for each target. */
  async sweep(keys = TARGETS.length): Promise<void> {
    const end = this.histories.length + keys;
    await this.#runWhile(() => this.histories.length < end);
  }

  async runDuring(change: () => Promise<void>): Promise<void> {
    let isChanging = true;
    const running = this.#runWhile(() => isChanging);
    try {
      await change();
    } finally {
      isChanging = false;
      await running;
    }
  }

  /** Uses the latest keys at a peer that has just started. */
  async revisit({ stores }: Site): Promise<void> {
    const calls = this.histories.slice(-TARGETS.length).map((history) => {
      const store = this.#random.pick(stores);
      return this.#random.integer(0, 1) === 0 ? history.read(store) : history.write(store);
    });
    await Promise.all(calls);
  }

  listViolations() {
    return this.histories.flatMap((history) => {
      const violation = history.findViolation();
      return violation ? [{ ...history.target, violation: violation.kind, calls: violation.lines }] : [];
    });
  }

  async #runWhile(isWanted: () => boolean): Promise<void> {
    const work = async (): Promise<void> => {
      while (isWanted()) await this.#addHistory().run();
    };
    await Promise.all(Array.from({ length: PARALLEL_KEYS }, work));
  }

  #addHistory(): KeyHistory<NamedStore> {
    const { length } = this.histories;
    const target = {
      ...(TARGETS[length % TARGETS.length] as (typeof TARGETS)[number]),
      key: `key${length}.`,
    };
    const history = new KeyHistory(target, {
      random: this.#random,
      listStores: () => this.#cluster.stores,
      attempt: async (store, method, send) => {
        try {
          await send();
          return true;
        } catch (error) {
          const isStopping = !this.#cluster.stores.includes(store);
          if (!isStopping) {
            this.failures.push(`${store.name} ${target.bucket} ${target.key} ${method}: ${String(error)}`);
          }
          return false;
        }
      },
    });
    this.histories.push(history);
    return history;
  }
}

test.each(listSeeds(1))(
  'seed %d: a healthy cluster behaves like one server, also while peers restart and join',
  async (seed) => {
    const random = Random.fromNumber(seed);
    await using cluster = new PlannedCluster(random, {});
    await cluster.open();
    const traffic = new Traffic(cluster, random);
    await traffic.sweep();
    expect(traffic.failures).toEqual([]);
    expect(traffic.listViolations()).toEqual([]);

    async function start(site: Site): Promise<void> {
      await cluster.start(site);
      await traffic.revisit(site);
    }
    // Each seed restarts two of the peers, in turn.
    for (const site of cluster.sites.filter((_, index) => index % 2 === seed % 2)) {
      await traffic.runDuring(() => cluster.stop(site));
      await traffic.sweep(TARGETS.length / 2);
      await traffic.runDuring(() => start(site));
      await Promise.all([traffic.sweep(), cluster.waitUntilSettled()]);
    }
    const joining = await cluster.addSite('a');
    await traffic.runDuring(() => start(joining));
    await Promise.all([traffic.sweep(), cluster.waitUntilSettled()]);
    await traffic.sweep();
    expect(traffic.listViolations()).toEqual([]);
    // A failed call promises nothing, so failures would hide violations.
    expect(traffic.failures).toEqual([]);
  },
  TIMEOUT_MS,
);

test(
  'the control: with acks 1 and stale reads, every bucket differs from one server',
  async () => {
    const random = Random.fromNumber(1);
    await using cluster = new PlannedCluster(random, { acks: 1, consistency: 'stale' });
    await cluster.open();
    const traffic = new Traffic(cluster, random);
    const expected = new Set([...TARGETS.map(({ bucket }) => bucket), 'wrong read', 'conflicting writes']);
    const listMissing = (): string[] => {
      const found = traffic.listViolations().flatMap(({ bucket, violation }) => [bucket, violation]);
      return [...expected.difference(new Set(found))];
    };
    for (let i = 0; i < MAX_CONTROL_SWEEPS && listMissing().length > 0; i++) await traffic.sweep();
    expect(listMissing()).toEqual([]);
  },
  TIMEOUT_MS,
);
