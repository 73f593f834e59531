import { setTimeout as sleep } from 'node:timers/promises';
import type { Random } from '../../../src/model/base/random.js';
import type { TestPeer } from '../../tools/test-peer.js';
import type { Counts } from './write-cost.js';
import type { Load } from './load.js';
import type { Mesh } from './mesh.js';
import type { KillEvent } from './prediction.js';

/** Repeatedly kills and restarts random peers. Half of the peers are never killed. */
export class PeerKiller {
  /** The kills so far. They are recorded so that the simulator can replay them. */
  readonly done: KillEvent[] = [];
  /** The final counters of the killed processes. */
  readonly ended: Counts[] = [];
  /** The peers that may be killed. */
  readonly victims: readonly TestPeer[];
  readonly #mesh: Mesh;
  readonly #load: Load;
  readonly #random: Random;
  readonly #down = new Set<Promise<void>>();
  readonly #busy = new Set<TestPeer>();

  /** @param spared the peers that must not be killed */
  constructor(mesh: Mesh, load: Load, random: Random, spared: readonly TestPeer[]) {
    const candidates = mesh.peers.filter((peer) => !spared.includes(peer));
    this.victims = candidates.slice(0, Math.floor(mesh.peers.length / 2));
    this.#mesh = mesh;
    this.#load = load;
    this.#random = random;
  }

  /** Kills one peer every `everyMs` on average, for `ms`. Resolves when all peers have restarted. */
  async run(everyMs: number, ms: number): Promise<void> {
    const from = performance.now();
    for (;;) {
      await sleep(everyMs * (0.5 + this.#random.float()));
      const afterMs = performance.now() - from;
      if (afterMs >= ms) break;
      const victim = this.#random.pick(this.victims.filter((peer) => !this.#busy.has(peer)));
      if (!victim) continue;
      // In one of ten kills, keep the peer offline long enough for the other peers to declare it down.
      const forMs = this.#random.float() < 0.1 ? 20_000 : 300 + this.#random.float() * 4000;
      const back = this.#kill(victim, afterMs, Math.min(forMs, ms - afterMs)).finally(() =>
        this.#down.delete(back),
      );
      this.#down.add(back);
    }
    await Promise.all(this.#down);
  }

  async #kill(peer: TestPeer, afterMs: number, forMs: number): Promise<void> {
    this.#busy.add(peer);
    const { counters } = await peer.status();
    const from = performance.now();
    await peer.kill('SIGKILL');
    this.ended.push(counters);
    await sleep(forMs);
    await peer.start();
    await this.#load.attach(peer);
    this.done.push({ slot: this.#mesh.peers.indexOf(peer), afterMs, forMs: performance.now() - from });
    this.#busy.delete(peer);
  }
}
