import { Random } from '../../../src/model/base/random.ts';
import { type FleetPeer, PeerFleet } from '../../tools/peer-fleet.ts';
import { PEER_HOST } from '../cluster/testbed/routes.ts';
import { checkFeatures, createBuckets } from './features.ts';
import { SplitNetwork } from './split-network.ts';
import { formatSecondsSince, waitForPeers } from './wait-for-peers.ts';
import { FleetWorkload } from './workload.ts';

/** The fewest writes between two steps of the test. */
const MIN_WRITES = 8;
const KILLED_SHARE = 1 / 3;
const FEATURE_CALLERS = 4;
const STARTS_PER_PROGRESS_LINE = 10;

export interface FleetTortureOptions {
  readonly peers: number;
  readonly secure: boolean;
  readonly seed: number;
}

/** @throws Error if a check fails. The logs and the data of the peers then remain. */
export async function tortureFleet({ peers, secure, seed }: FleetTortureOptions): Promise<void> {
  const fleet = await PeerFleet.configure({ size: peers, host: PEER_HOST, isSecure: secure });
  const network = new SplitNetwork(fleet.peers);
  try {
    await network.open();
    await new FleetTorture(fleet, network, Random.fromNumber(seed)).run();
    await fleet.close();
  } catch (error) {
    await fleet.closeAndKeepLogs();
    console.error(`The logs and the data are in ${fleet.folder}`);
    throw error;
  } finally {
    await network.close();
  }
}

class FleetTorture {
  readonly #fleet: PeerFleet;
  readonly #network: SplitNetwork;
  readonly #random: Random;
  readonly #workload: FleetWorkload;

  constructor(fleet: PeerFleet, network: SplitNetwork, random: Random) {
    this.#fleet = fleet;
    this.#network = network;
    this.#random = random;
    this.#workload = new FleetWorkload(fleet, random);
  }

  async run(): Promise<void> {
    const { peers } = this.#fleet;
    console.log(`start ${peers.length} peers`);
    await this.#startMissing();
    await this.#runUnderLoad(() => this.#waitUntilNoneIsDown());
    await createBuckets(peers[0] as FleetPeer);
    await this.#runUnderLoad(() => this.#killAndRestart());
    await this.#runUnderLoad(() => this.#partitionAndHeal());

    console.log('use a leader bucket, shards, a majority and a topic');
    const shuffled = [...peers];
    this.#random.shuffle(shuffled);
    await checkFeatures(peers, shuffled.slice(0, FEATURE_CALLERS));

    console.log('collect the tombstones');
    await waitForPeers('no tombstone is left', peers, findTombstones);
    await this.#waitUntilConverged();
    await this.#waitUntilNoneIsDown();
    if (this.#workload.acknowledged.deletes === 0) {
      throw new Error('no delete was acknowledged, so no tombstone was tested');
    }
  }

  /** The writes pause only for the comparison of the data that ends each phase. */
  async #runUnderLoad(phase: () => Promise<void>): Promise<void> {
    this.#workload.resume();
    try {
      await this.#workload.waitForWrites(MIN_WRITES);
      await phase();
      await this.#workload.waitForWrites(MIN_WRITES);
    } finally {
      await this.#workload.pause();
      this.#printWrites();
    }
    await this.#waitUntilConverged();
  }

  async #killAndRestart(): Promise<void> {
    const { peers } = this.#fleet;
    const victims = peers.slice(0, Math.floor(peers.length * KILLED_SHARE));
    const survivors = peers.slice(victims.length);
    console.log(`kill the first ${victims.length} peers, which include the seeds`);
    await Promise.all([
      ...victims.map((victim) => victim.kill()),
      waitForPeers('every survivor lists them as down', survivors, (peer) => findNotDown(peer, victims)),
    ]);
    await this.#workload.waitForWrites(MIN_WRITES);
    console.log('restart them');
    await this.#startMissing();
    await this.#waitUntilNoneIsDown();
  }

  async #partitionAndHeal(): Promise<void> {
    console.log('partition the fleet into two halves');
    this.#network.partition();
    await waitForPeers('every peer lists the other half as down', this.#fleet.peers, (peer) =>
      findNotDown(peer, this.#network.listOtherSide(peer)),
    );
    await this.#workload.waitForWrites(MIN_WRITES);
    console.log('heal the partition');
    this.#network.heal();
    await this.#waitUntilNoneIsDown();
  }

  async #startMissing(): Promise<void> {
    const begin = performance.now();
    let printedCount = this.#fleet.started.length;
    await this.#fleet.startMissing((count) => {
      if (count < printedCount + STARTS_PER_PROGRESS_LINE) return;
      printedCount = count;
      console.error(`  ${count} of ${this.#fleet.peers.length} peers run`);
    });
    console.log(`  all peers run after ${formatSecondsSince(begin)}`);
  }

  #waitUntilNoneIsDown(): Promise<void> {
    const { peers } = this.#fleet;
    return waitForPeers('every peer lists all others as live', peers, (peer) => {
      const others = peers.filter((other) => other !== peer);
      return findOtherStates(peer, others, ['connected', 'alive']);
    });
  }

  #waitUntilConverged(): Promise<void> {
    const { peers } = this.#fleet;
    const first = peers[0] as FleetPeer;
    return waitForPeers(
      'all peers have the same data, with every acknowledged write',
      peers,
      async (peer) => {
        const [hash, firstHash] = await Promise.all([readHash(peer), readHash(first)]);
        if (hash !== firstHash) return `differs from ${first.name}`;
        const entries = await peer.db.entries().toArray();
        return this.#workload.findMissingWrite(new Map(entries.map(({ key, value }) => [key, value])));
      },
    );
  }

  #printWrites(): void {
    const { acknowledged, failures } = this.#workload;
    const failed = [...failures].map(([code, count]) => `${count} ${code}`).join(', ') || 'none';
    console.log(
      `  acknowledged so far: ${acknowledged.sets} sets, ${acknowledged.deletes} deletes; failed: ${failed}`,
    );
  }
}

const findNotDown = (peer: FleetPeer, others: readonly FleetPeer[]): Promise<string | undefined> =>
  findOtherStates(peer, others, ['down']);

/** Describes the `others` that the peer lists in none of the expected states. */
async function findOtherStates(
  peer: FleetPeer,
  others: readonly FleetPeer[],
  expected: readonly string[],
): Promise<string | undefined> {
  const rows = await peer.db.getPeers();
  const getState = (other: FleetPeer): string =>
    rows.find(({ id }) => id === other.process.id)?.state ?? 'absent';
  const wrong = others.filter((other) => !expected.includes(getState(other)));
  const [example] = wrong;
  if (!example) return undefined;
  return `lists ${example.name} as ${getState(example)} (${wrong.length} of ${others.length} are wrong)`;
}

async function readHash({ db }: FleetPeer): Promise<string | undefined> {
  const { buckets } = await db.status();
  return buckets['default']?.hash;
}

async function findTombstones({ db }: FleetPeer): Promise<string | undefined> {
  const { buckets } = await db.status();
  for (const [bucket, { tombstones, gcBlockedBy }] of Object.entries(buckets)) {
    const blockers = gcBlockedBy.map(({ name }) => name).join(', ');
    if (tombstones > 0) return `has ${tombstones} in ${bucket}, and waits for [${blockers}]`;
  }
  return undefined;
}
