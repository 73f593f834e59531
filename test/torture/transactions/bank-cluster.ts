import type { Status } from '../../../src/index.ts';
import { eventually } from '../../tools/eventually.ts';
import { VOTER_COUNT, VoterCluster } from '../leader/voters.ts';
import { BUCKETS } from './ledger.ts';

export const ELECTION_TIMEOUT_MS = 500;
const REGION_VOTERS = 3;
const WAIT = { withinMs: 60_000, everyMs: 100 };

/**
 * Five peers with three leader buckets. All peers vote in `default`. Only v0 to v2 hold `eu`, and only v2 to
 * v4 hold `us`, so most coordinators and leaders must reach the other region through the router.
 */
export class BankCluster extends VoterCluster {
  constructor() {
    super({
      configure: (index) => ({
        buckets: { default: { policy: 'leader', forward: true } },
        labels: { eu: String(index < REGION_VOTERS), us: String(index >= VOTER_COUNT - REGION_VOTERS) },
        leader: { electionTimeoutMs: ELECTION_TIMEOUT_MS },
      }),
      hasFakeClocks: false,
    });
  }

  override async open(): Promise<void> {
    await super.open();
    for (const region of ['eu', 'us']) {
      await this.all[0]?.peer.value('createBucket', region, { policy: 'leader', on: [`${region}=true`] });
    }
    await this.waitUntilHealthy();
  }

  /** Waits until each bucket has a leader and all its voters, and every peer reaches every bucket. */
  async waitUntilHealthy(): Promise<void> {
    await this.waitUntilConnected();
    for (const bucket of BUCKETS) {
      const voterCount = bucket === 'default' ? VOTER_COUNT : REGION_VOTERS;
      const tolerance = (voterCount - 1) / 2;
      const hasAllVoters = async (): Promise<boolean> => {
        const copies = await this.#readCopies(bucket);
        return copies.some(({ leadership }) => {
          if (leadership?.role !== 'leader') return false;
          return leadership.failureTolerance === tolerance && !leadership.nextVoters;
        });
      };
      await eventually(`${bucket} has all its voters`, hasAllVoters, WAIT);
      for (const { peer } of this.all) {
        const read = (): Promise<unknown> =>
          peer.value('keys', { bucket, consistency: 'linearizable', limit: 1 });
        await eventually(`${peer.name} reads ${bucket}`, read, WAIT);
      }
    }
  }

  /** Waits until no transaction is pending, and all copies of each bucket are equal. */
  async waitUntilSettled(): Promise<void> {
    for (const bucket of BUCKETS) {
      const isSettled = async (): Promise<boolean> => {
        const copies = await this.#readCopies(bucket);
        const hashes = new Set(copies.map(({ hash }) => hash));
        return hashes.size === 1 && copies.every(({ leadership }) => !leadership?.transactions);
      };
      await eventually(`${bucket} converges and has no pending transaction`, isSettled, WAIT);
    }
  }

  async #readCopies(bucket: string): Promise<Status['buckets'][string][]> {
    const all = await Promise.all(this.all.map(({ peer }) => peer.status()));
    return all.flatMap(({ buckets }) => buckets[bucket] ?? []);
  }
}
