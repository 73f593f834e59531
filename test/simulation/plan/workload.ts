import type { Random } from '../../../src/model/base/random.ts';
import type { PolicyName } from '../../../src/model/policies/policy.ts';
import type { PlanAction, Setup, Ttl, Write } from './plan.ts';

/** Number of slots for saved causal contexts. */
const SLOTS = 4;
const BURST_WRITES = 25;

/** The TTLs of renewals and increments, used in rotation. */
const TTLS: readonly (Ttl | undefined)[] = ['long', undefined, 'expired', 'long', 'short', undefined, 'long'];

/** Generates the random client writes of one simulation. It chooses their keys, peers and operations. */
export class WorkloadGenerator {
  readonly #random: Random;
  readonly #buckets: readonly (readonly [string, PolicyName])[];
  /** Number of keys. Few keys cause conflicts; many keys cause long deltas. */
  readonly keys: number;
  /** Probability that a write goes to the hot key. */
  readonly #hot: number;
  readonly #deletes: number;
  /** Probability that the previous writer also makes the next write. */
  readonly #sticky: number;
  readonly #bursts: number;
  #peer = 0;
  #n = 0;

  constructor(random: Random, { policies }: Setup, keys?: number) {
    this.#random = random;
    this.#buckets = Object.entries(policies);
    const drawn = random.pick([2, 12, 12, 60]) ?? 12;
    this.keys = keys ?? drawn;
    this.#hot = random.pick([0, 0, 0.5, 0.9]) ?? 0;
    this.#deletes = random.pick([0.1, 0.2, 0.5]) ?? 0.2;
    this.#sticky = random.pick([0, 0.8]) ?? 0;
    this.#bursts = random.pick([0, 0.03]) ?? 0;
  }

  /** Picks a random bucket and key. */
  drawKey(): { bucket: string; key: string; policy: PolicyName } {
    const [bucket, policy] = this.#random.pick(this.#buckets) ?? ['a', 'lww'];
    const isHot = this.#random.float() < this.#hot;
    const key = isHot ? 'k0' : `k${this.#random.integer(0, this.keys - 1)}`;
    return { bucket, key, policy };
  }

  /** Generates one write, or occasionally a burst of simultaneous writes at one peer. */
  draw(at: number, peers: number): PlanAction[] {
    const random = this.#random;
    if (random.float() >= this.#sticky) this.#peer = random.integer(0, peers - 1);
    const count = random.float() < this.#bursts ? BURST_WRITES : 1;
    return this.drawFor(at, this.#peer, count);
  }

  /** Generates `count` simultaneous writes at one peer. */
  drawFor(at: number, peer: number, count: number): PlanAction[] {
    return Array.from({ length: count }, (): PlanAction => {
      const { bucket, key, policy } = this.drawKey();
      return { at, peer, bucket, ...this.#write(policy, key) };
    });
  }

  #write(policy: PolicyName, key: string): Write {
    const random = this.#random;
    const isDelete = random.float() < this.#deletes;
    const n = ++this.#n;
    if (policy === 'set') {
      const member = `m${random.integer(0, 3)}`;
      return { do: isDelete ? 'srem' : 'sadd', key, member };
    }
    if (isDelete && policy !== 'fww') return { do: 'delete', key };
    const ttl = TTLS[n % TTLS.length];
    if (policy === 'counter') return { do: 'incr', key, by: random.integer(-3, 9), ttl };
    const hasTtls = policy === 'lww' || policy === 'record';
    if (hasTtls && n % 5 === 1) return { do: 'touch', key, ttl };
    if (hasTtls && n % 10 === 3) return { do: 'invalidate', key };
    if (policy === 'record' && random.float() < 0.5) return { do: 'patch', key, n };
    if (policy === 'siblings' && random.float() < 0.4) return this.#withContext(key, n);
    return { do: 'set', key, n };
  }

  #withContext(key: string, n: number): Write {
    const slot = this.#random.integer(0, SLOTS - 1);
    if (this.#random.float() < 0.5) return { do: 'read', key, slot };
    return { do: 'resolve', key, slot, n: this.#random.float() < 0.3 ? null : n };
  }
}
