import type { BucketName } from '../../../src/model/base/ids.ts';
import type { Random } from '../../../src/model/base/random.ts';
import { Violation } from '../violation.ts';
import type { TransactionClients } from './clients.ts';
import { ELECTION_MS, type TransactionCluster } from './cluster.ts';
import type { TransactionKey, KeyReading } from './history.ts';

/** The accounts of each bucket. The balances of all buckets add up to 0. */
export const ACCOUNTS = ['a', 'b'];
/** The keys of each bucket that are absent when a seed starts. */
export const MARKERS = ['flag', 'lease'];
const LEASE_MS = 50;

const absent = (key: TransactionKey): KeyReading => ({ ...key, version: null, value: null });

/** Starts a few overlapping transactions on very few keys. */
export class TransactionWorkload {
  readonly #cluster: TransactionCluster;
  readonly #clients: TransactionClients;
  readonly #random: Random;
  #amounts = 0;

  constructor(cluster: TransactionCluster, clients: TransactionClients, random: Random) {
    this.#cluster = cluster;
    this.#clients = clients;
    this.#random = random;
  }

  start(): void {
    const random = this.#random;
    const others = [
      () => this.#transfer(),
      () => this.#transfer(),
      () => this.#skewWrites(),
      () => this.#skewWrites(),
      () => this.#readTotal(),
      () => this.#useLease(),
    ];
    this.#cluster.after(random.integer(0, 30), () => this.#transfer());
    this.#cluster.after(random.integer(0, 50), () => random.pick(others)?.());
  }

  /** Returns a new power of two. No balance can then repeat, and a balance shows which transfers applied. */
  #nextAmount(): number {
    const amount = 2 ** this.#amounts;
    this.#amounts++;
    return amount;
  }

  #shuffleBuckets(): [BucketName, BucketName, ...BucketName[]] {
    const buckets = [...this.#cluster.buckets];
    this.#random.shuffle(buckets);
    return buckets as [BucketName, BucketName];
  }

  /** Usually picks one account in each of several buckets, and sometimes all accounts of one bucket. */
  #drawAccounts(buckets: readonly [BucketName, ...BucketName[]]): TransactionKey[] {
    const random = this.#random;
    if (random.float() < 0.15) return ACCOUNTS.map((key) => ({ bucket: buckets[0], key }));
    const involved = buckets.slice(0, random.integer(2, 3));
    return involved.map((bucket) => ({ bucket, key: random.pick(ACCOUNTS) ?? '' }));
  }

  /** Pays from one account to the others, with increments or with checked writes. */
  #transfer(): void {
    const random = this.#random;
    const buckets = this.#shuffleBuckets();
    const accounts = this.#drawAccounts(buckets);
    const amount = this.#nextAmount();
    // The payer's amount may be doubled, so the next power of two is taken as well.
    this.#nextAmount();
    const paid = amount * (accounts.length - 1);
    const getChange = (i: number): number => (i === 0 ? -paid : amount);
    const checks = random.float() < 0.5 ? this.#clients.readLocally(accounts) : undefined;
    const checkedWrites = checks?.map(({ bucket, key, value }, i) => {
      const balance = (value ?? 0) + getChange(i);
      return { bucket, key, value: String(balance) };
    });
    const increments = accounts.map((account, i) => ({ ...account, increment: getChange(i) }));
    const ops = checkedWrites ?? increments;
    // Recovery aborts the transaction before its prepare reaches the decider.
    const [decider = buckets[0]] = accounts.map(({ bucket }) => bucket).sort();
    const late = random.float() < 0.03 ? { bucket: decider, ms: 3 * ELECTION_MS } : undefined;
    this.#clients.commit({ checks: checks ?? [], ops, late });
  }

  /** Two callers each set a flag if the other flag is absent. Sometimes a plain write interferes. */
  #skewWrites(): void {
    const random = this.#random;
    const [first, second] = this.#shuffleBuckets();
    const firstFlag = { bucket: first, key: 'flag' };
    const secondFlag = { bucket: second, key: 'flag' };
    const claim = (own: TransactionKey, checked: TransactionKey): void =>
      this.#clients.commit({
        checks: [absent(checked)],
        ops: [{ ...own, value: String(this.#nextAmount()) }],
        late: random.float() < 0.3 ? { bucket: own.bucket, ms: ELECTION_MS / 2 } : undefined,
      });
    claim(firstFlag, secondFlag);
    this.#cluster.after(random.integer(0, 25), () => claim(secondFlag, firstFlag));
    if (random.float() < 0.5) {
      this.#cluster.after(random.integer(0, 30), () =>
        this.#clients.write(firstFlag, String(this.#nextAmount())),
      );
    }
  }

  /** Validates local reads of all accounts with a read-only transaction. */
  #readTotal(): void {
    const checks = this.#clients.readLocally(
      this.#cluster.buckets.flatMap((bucket) => ACCOUNTS.map((key) => ({ bucket, key }))),
    );
    if (!checks) return;
    this.#clients.commit({ checks, ops: [] }, () => {
      this.#cluster.count('totals read');
      const total = checks.reduce((sum, { value }) => sum + (value ?? 0), 0);
      if (total !== 0) throw new Violation('total', `a read-only transaction saw ${total}`);
    });
  }

  /** One caller writes while a value with a TTL exists, and another writes once it has expired. */
  #useLease(): void {
    const cluster = this.#cluster;
    const clients = this.#clients;
    const [first, second] = this.#shuffleBuckets();
    const lease = { bucket: first, key: 'lease' };
    const expiresAt = Math.round(cluster.world.time) + LEASE_MS;
    const writeIf = (checks: KeyReading[] | undefined, ms: number): void => {
      const ops = [{ bucket: second, key: 'flag', increment: this.#nextAmount() }];
      if (checks) clients.commit({ checks, ops, late: { bucket: second, ms } });
    };
    const ops = [{ ...lease, value: String(this.#nextAmount()), expiresAt, ttlMs: LEASE_MS }];
    cluster.after(LEASE_MS + 2, () => writeIf([absent(lease)], 0));
    clients.commit({ checks: [], ops }, () =>
      writeIf(clients.readLocally([lease]), this.#random.integer(0, 3 * LEASE_MS)),
    );
  }
}
