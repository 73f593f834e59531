/** Concurrent temporary peers and four members, under random faults. One counter bucket keeps moving. */
import type { SimPeer } from '../../../simulator/sim-peer.ts';
import { PARTITION_MODES } from '../../../simulator/sim-network.ts';
import { CATALOG_BUCKET } from '../../../src/model/base/ids.ts';
import type { BucketChange } from '../../../src/model/placement/placement-view.ts';
import type { WriteChecks } from './write-checks.ts';
import { COUNTS, POLICIES, WriterWorld } from './writer-world.ts';

const STEPS = 80;
const TEMPORARY_PEERS = 4;
const DELETE_SHARE = 0.05;
const FAULT_SHARE = 0.25;
/** Within the allowed clock drift, but longer than the time between two holders of an id. */
const MAX_SKEW_MS = 10_000;
const SETTINGS = { durableWatermarkIntervalMs: 250, dialBackoffMs: [60, 400], deltaChunkBytes: 200 } as const;

class FaultRun {
  readonly world: WriterWorld;
  /** The member whose disk is rolled back unnoticed. It has no callers, so only a loan could repeat a version. */
  readonly #rolledBack: SimPeer;
  readonly #holders: readonly [SimPeer, SimPeer];
  readonly #replaced: SimPeer;
  readonly #pods: SimPeer[] = [];

  constructor(seed: number) {
    const policies = { ...POLICIES, versions: 'siblings', [CATALOG_BUCKET]: 'lww' } as const;
    const network = {
      delayMs: [1, 20],
      lost: { push: seed % 3 === 0 ? 0.2 : 0 },
      coalesces: seed % 2 === 0,
    } as const;
    const world = new WriterWorld(seed, { policies, network });
    const at = (site: string) => ({ settings: { ...SETTINGS, labels: { site } } });
    this.world = world;
    this.#rolledBack = world.add([], at('none'));
    this.#holders = [world.add([this.#rolledBack], at('a')), world.add([this.#rolledBack], at('b'))];
    this.#replaced = world.add(this.#holders, at('none'));
    world.advance(1_000);
    const change: BucketChange = { do: 'create', name: 'placed', policy: 'counter', on: ['site=a'] };
    this.#holders[0].take({ kind: 'changeBucket', request: 0, change });
    for (let i = 0; i < TEMPORARY_PEERS; i++) {
      const seedPeer = this.#pick([this.#rolledBack, ...this.#holders]);
      const skewMs = world.random.integer(0, MAX_SKEW_MS);
      const options = { ...at(this.#pick(['a', 'b'])), skewMs, durable: i % 2 === 0, discovery: i < 2 };
      this.#pods.push(world.addTemporary([seedPeer], options));
    }
  }

  #pick<T>(items: readonly T[]): T {
    return this.world.random.pick(items) as T;
  }

  step(): void {
    const { world } = this;
    const pod = this.#pick(this.#pods);
    if (!pod.running) {
      pod.start();
      world.writeAll(pod);
    } else if (world.random.float() < 0.5) {
      world.stop(pod);
    } else {
      world.writeAll(pod);
      world.writeAll(this.#pick([...this.#holders, this.#replaced]));
    }
    if (world.random.float() < DELETE_SHARE) {
      this.#pick(this.#holders).write(COUNTS, { key: 'key', value: null });
    }
    world.advance(this.#pick([5, 30, 300]));
    if (world.random.float() < FAULT_SHARE) this.#injectFault();
  }

  #injectFault(): void {
    const { world } = this;
    const { network, random } = world;
    const peer = this.#pick(world.running);
    const other = this.#pick(world.peers.filter((candidate) => candidate !== peer));
    const faults = [
      () => network.partition(peer, other, this.#pick(PARTITION_MODES)),
      () => network.heal(),
      () => network.breakLink(random.uint32()),
      () => peer.crash({ kept: random.float(), silent: random.float() < 0.3 }),
      () => world.stop(peer),
      () => world.peers.forEach((each) => each.backUp()),
      () => this.#rollBack(this.#pick([this.#rolledBack, ...this.#pods])),
      () => this.#moveBucket(),
      () => this.#replaceMember(),
    ];
    this.#pick(faults)();
    for (const member of [this.#rolledBack, ...this.#holders, this.#replaced]) {
      if (!member.running) member.start();
    }
  }

  #rollBack(peer: SimPeer): void {
    const isUnnoticed = this.world.random.float() < 0.7;
    // A member that has written without a caller would rightly report the rollback of that write.
    const hasWritten = peer === this.#rolledBack && this.world.checks.peersWithInternalWrites.has(peer);
    peer.restore(isUnnoticed && !hasWritten);
  }

  #moveBucket(): void {
    const [operator] = this.#holders;
    const on = [this.#pick(['site=a', 'site=b'])];
    for (const { name, id } of operator.replica.core.placement.catalog.list()) {
      operator.take({ kind: 'changeBucket', request: 0, change: { do: 'update', name, id, on } });
    }
  }

  /** Decommissions a member. Sometimes the operator then starts its disk again. */
  #replaceMember(): void {
    const member = this.#replaced;
    member.take({ kind: 'retire' });
    this.world.release(member, true);
    member.leave();
    if (this.world.random.float() < 0.7) member.wipe();
  }
}

/** @throws Violation */
export function runFaults(seed: number): WriteChecks {
  const run = new FaultRun(seed);
  for (let i = 0; i < STEPS; i++) run.step();
  run.world.checkFinalState();
  return run.world.checks;
}
