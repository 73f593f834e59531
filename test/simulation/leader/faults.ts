import { PARTITION_MODES } from '../../../simulator/network.js';
import type { SimPeer } from '../../../simulator/sim-peer.js';
import { BUCKET, type SimObserver } from '../../../simulator/world.js';
import type { Random } from '../../../src/model/base/random.js';
import { encodeMessage } from '../../../src/protocol/codec.js';
import type { Message } from '../../../src/protocol/messages.js';
import type { Callers } from './callers.js';
import type { History } from './history.js';
import { assemblyOf, type Stage } from './stage.js';

/** For how long things go wrong, milliseconds. */
export const FAULTS_MS = 2_000;

/** What goes wrong, mostly with whoever leads. Each world has some kinds only, and so more of those (swarm testing: Groce et al., 2012). */
export class Faults {
  /** A store was wiped or damaged: one a world, so that a majority is left. */
  hasLost = false;
  readonly #stage: Stage;
  readonly #history: History;
  readonly #callers: Callers;
  readonly #random: Random;
  readonly #mayLose: boolean;
  readonly #kinds: readonly ((victim: SimPeer) => void)[];
  /** A member that is never a voter, and answers as if it were one. */
  readonly #liar: SimPeer | undefined;

  constructor(stage: Stage, history: History, callers: Callers, voters: number) {
    const { world } = stage;
    const random = (this.#random = world.stream('faults'));
    this.#stage = stage;
    this.#history = history;
    this.#callers = callers;
    this.#mayLose = voters >= 3 && random.float() < 0.4;
    this.#liar = random.float() < 0.2 ? world.peers[voters] : undefined;
    const kinds: ((victim: SimPeer) => void)[] = [
      (victim) => this.#crash(victim),
      () => world.peers.forEach((peer) => random.float() < 0.7 && this.#crash(peer)),
      (victim) => this.#cut(victim),
      (victim) => this.#cut(victim),
      (victim) => victim.stop(random.integer(50, 700)),
      () => world.network.breakLink(random.integer(0, 100)),
      () => world.network.lag(random.integer(0, 100), random.integer(20, 400), 500),
      (victim) => (victim.options.skewMs = random.integer(-20_000, 20_000)),
      () => this.#changeVoters(),
    ];
    if (random.float() < 0.35) this.#lieInWait();
    const some = kinds.filter(() => random.float() < 0.6);
    this.#kinds = [
      ...some,
      () => world.network.heal(),
      ...(this.#mayLose ? [(victim: SimPeer) => this.#lose(victim)] : []),
    ];
  }

  strike(): void {
    const { leaders, world } = this.#stage;
    const victim = this.#random.pick(
      leaders.length > 0 && this.#random.float() < 0.6 ? leaders : world.peers,
    ) as SimPeer;
    // With something under way, and somebody who asks when it may be deposed.
    for (let i = this.#random.pick([0, 0, 1, 4]) ?? 0; i > 0; i--)
      world.after(this.#random.integer(0, 20), () => this.#callers.act(victim));
    world.after(this.#random.integer(280, 400), () => this.#callers.read(victim));
    world.after(this.#random.integer(0, 15), () => this.#random.pick(this.#kinds)?.(victim));
    if (this.#liar?.running === true) world.after(20, () => this.#lie(this.#liar as SimPeer, victim));
  }

  /** The worst moments are short, and chance seldom hits them: just after a founding, an election, a vote, or a leader's first decision. */
  #lieInWait(): void {
    const { world } = this.#stage;
    const [{ observer }, random] = [world, this.#random];
    const handled: SimObserver['handled'] = (peer, input, step) => {
      observer.handled?.(peer, input, step);
      const hasPromised = step.persist?.raftLogChanges?.some(({ pledge }) => pledge?.founding) === true;
      if (!hasPromised || world.now > FAULTS_MS - 100) return;
      const { role, context } = assemblyOf(peer);
      const isFounder = context.log.hardState.term === 0 && peer.index === 0;
      if (random.float() > (role === 'leader' || isFounder ? 0.7 : 0.04)) return;
      world.after(random.integer(0, 40), () => {
        if (role !== 'leader' || random.float() < 0.3) return this.#crash(peer);
        this.#cut(peer);
        for (let i = random.integer(0, 4); i > 0; i--) this.#callers.act(peer);
      });
    };
    world.observer = { ...observer, handled };
  }

  #crash(peer: SimPeer): void {
    if (!peer.running) return;
    if (this.#random.float() < 0.1) peer.leave();
    else peer.crash({ kept: this.#random.pick([0, 0, 0.5, 1]) ?? 0, silent: this.#random.float() < 0.3 });
    this.#restart(peer);
  }

  #restart(peer: SimPeer): void {
    const pause = this.#random.integer(1, this.#random.float() < 0.5 ? 50 : 600);
    this.#stage.world.after(pause, () => peer.running || peer.start());
  }

  /** The victim, perhaps with others, from the rest: both ways, or one. */
  #cut(victim: SimPeer): void {
    const { peers, network } = this.#stage.world;
    const random = this.#random;
    const [share = 0, how = 'drop', ways] = [
      random.pick([0, 0.4]),
      random.pick(PARTITION_MODES),
      random.pick(['out', 'in', 'both', 'both']),
    ];
    const side = peers.filter((peer) => peer === victim || random.float() < share);
    network.heal();
    for (const one of side)
      for (const other of peers.filter(
        (peer) => !side.includes(peer) && peer !== this.#liar && random.float() < 0.9,
      )) {
        if (ways !== 'in') network.cutOneWay(one, other, how);
        if (ways !== 'out') network.cutOneWay(other, one, how);
      }
  }

  /** Now and then twice at once, and just as the network splits. */
  #changeVoters(leader = this.#callers.somebody()): void {
    const peers = this.#stage.world.peers
      .filter((peer) => peer !== this.#liar)
      .map(({ replica }) => replica.peerId);
    if (this.#random.float() < 0.4) this.#cut(leader);
    this.#random.shuffle(peers);
    this.#stage.ask(leader, {
      do: 'voters',
      peers: peers.slice(0, this.#random.integer(this.#mayLose ? 3 : 1, 5)),
    });
    if (this.#random.float() < 0.3) this.#changeVoters(leader);
  }

  /** Often so that those who have all the writes are away when it is back. */
  #lose(peer: SimPeer): void {
    if (this.hasLost || this.#history.writes.length === 0) return;
    this.hasLost = true;
    if (this.#random.float() < 0.7) this.#cut(this.#random.pick(this.#stage.world.peers) as SimPeer);
    if (peer.running) peer.crash();
    if (this.#random.float() < 0.3) peer.wipe();
    else {
      peer.damage(this.#random.float(), this.#random.integer(1, 2_000));
      peer.disk.isUnreliable = true;
    }
    this.#restart(peer);
  }

  /** Under the seat of each voter it says yes to everything. */
  #lie(liar: SimPeer, to: SimPeer): void {
    const { world } = this.#stage;
    const { hardState, voters, voterId: own } = assemblyOf(liar).context.log;
    const term = Math.max(...world.peers.map((peer) => assemblyOf(peer).context.log.hardState.term));
    const seatOf = (voterId: string): Message => ({
      type: 'voterHello',
      bucket: BUCKET,
      seat: voterId,
      proposedVoters: [],
      founding: hardState.founding,
      isLeader: false,
    });
    const lies = voters.flatMap(({ seat }): Message[] => [
      seatOf(seat),
      { type: 'vote', bucket: BUCKET, term: term + 1, preVote: true, granted: true },
      { type: 'vote', bucket: BUCKET, term, preVote: false, granted: true },
      { type: 'appendAck', bucket: BUCKET, term, round: 1e9, last: 1e9 },
    ]);
    const link = [...liar.replica.core.links.values()].find(({ hello }) => hello?.url === to.url);
    if (link && liar.running)
      for (const lie of [...lies, seatOf(own)]) world.network.send(liar, link.id, encodeMessage(lie));
  }
}
