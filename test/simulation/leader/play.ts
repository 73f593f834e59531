import type { SimPeer } from '../../../simulator/sim-peer.js';
import { buildPeerUrl } from '../../../simulator/world.js';
import { kindOf, messageOf, Violation } from '../violation.js';
import { Callers } from './callers.js';
import { Faults, FAULTS_MS } from './faults.js';
import { History } from './history.js';
import { assemblyOf, ELECTION_MS, Stage } from './stage.js';
import { PLOTS } from './plots.js';

/** One seed in so many plays a plot; all others are left to chance. */
const PLOT_EVERY = 7;
const VOTERS = [1, 2, 3, 3, 3, 3, 3, 3, 3, 3, 3, 3, 4, 5, 5, 7];

/** What has happened in a world: a check that never meets its case proves nothing. */
export type Tally = Record<
  'steps' | 'virtualMs' | 'terms' | 'writes' | 'acknowledged' | 'reads' | 'locks' | 'floors' | 'lostStores',
  number
>;

export type Played =
  { readonly tally: Tally } | { readonly seed: number; readonly kind: string; readonly message: string };

/** One world: it is founded and used while things go wrong, is healed, and must go on. */
export function play(seed: number): Played {
  const stage = new Stage(seed, { lost: seed % 4 === 0 ? { push: 0.2 } : {} });
  try {
    return { tally: playOn(stage) };
  } catch (thrown) {
    return {
      seed,
      kind: kindOf(thrown),
      message: `at ${Math.round(stage.world.now)} ms: ${messageOf(thrown).slice(0, 2000)}`,
    };
  }
}

function playOn(stage: Stage): Tally {
  const { world } = stage;
  const { random } = world;
  const history = new History(stage);

  const callers = new Callers(stage, history);
  const plot = world.seed % PLOT_EVERY === 0 ? PLOTS[(world.seed / PLOT_EVERY) % PLOTS.length] : undefined;
  plot?.(stage, callers);
  const hasLost = !plot && leaveToChance(stage, history, callers);
  world.heal();
  demand(stage, 'goes on after healing', 10_000, () => takesWrite(stage));
  demand(stage, 'all hold the same', 60_000, () => world.isConverged);
  for (const peer of world.peers) history.read(peer);
  if (!hasLost) random.pick([keepsSoundLeader, replacesDeafLeader, ...new Array<undefined>(10)])?.(stage);
  callers.checkAll();
  const { acknowledged, reads, locks } = callers;
  const floors = world.peers.filter(({ bucket }) => bucket.gcWatermark.size > 0).length;
  const done = { terms: history.terms, writes: history.writes.length, acknowledged, reads, locks };
  return {
    steps: world.steps,
    virtualMs: Math.round(world.now),
    ...done,
    floors,
    lostStores: Number(hasLost),
  };
}

/** @returns whether a store was lost */
function leaveToChance(stage: Stage, history: History, callers: Callers): boolean {
  const { world } = stage;
  const { random } = world;
  const voters = populate(stage);
  const faults = new Faults(stage, history, callers, voters);
  for (let at = random.integer(0, 400); at < FAULTS_MS; at += random.integer(20, 400))
    world.at(at, () => faults.strike());
  for (let at = 100; at < FAULTS_MS; at += random.integer(0, 120)) world.at(at, () => callers.act());
  world.run(FAULTS_MS + 20);
  return faults.hasLost;
}

/** @returns how many of the peers, the first ones, are voters */
function populate(stage: Stage): number {
  const { random } = stage.world;
  const count = random.pick(VOTERS) ?? 3;
  const voters = Array.from({ length: count }, (_, i) => i);
  const areNamed = (count !== 3 && count !== 5) || random.float() < 0.5;
  const flushMs = [1, random.pick([5, 5, 60]) ?? 5] as const;
  // Deletes are forgotten within the time of a world, also while somebody is away.
  const floors =
    random.float() < 0.15
      ? { durableWatermarkIntervalMs: 100, evictAfterMs: random.pick([500, 1e9]) ?? 500 }
      : {};
  const settings = { ...floors, maxClockDriftMs: 10_000, antiEntropyMs: [500, 2_000] as const };
  const all = count + (count > 4 ? 0 : (random.pick([0, 0, 1, 1, 2]) ?? 0));
  for (let i = 0; i < all; i++)
    stage.add(
      areNamed ? voters : undefined,
      { peers: voters.map(buildPeerUrl), flushMs, settings },
      random.float() < 0.7,
    );
  return count;
}

function takesWrite(stage: Stage): boolean {
  const [leader] = stage.leaders;
  const answer =
    leader && stage.answerTo(leader, { do: 'write', ops: [{ key: 'probe', value: '1' }], isHasty: false });
  return answer !== undefined && !(answer instanceof Error);
}

function demand(stage: Stage, what: string, withinMs: number, holds: () => boolean): void {
  if (stage.within(withinMs, holds)) return;
  const standings = stage.world.peers.map((peer) => {
    const { role, term, voters, uncommitted, warning = '' } = assemblyOf(peer).leadership;
    return `${peer.url} ${role} of term ${term}, ${peer.bucket.vector.toText()} +${uncommitted}, ${voters.length} voters ${warning}`;
  });
  throw new Violation(what, standings.join('\n'));
}

/** The leader and the other voters, once all is calm, if they can do without one of them. */
function calm(stage: Stage): SimPeer[] {
  const isQuick = stage.world.peers.every(({ options }) => options.flushMs[1] < ELECTION_MS / 10);
  if (!isQuick) return [];
  // Links that are dead end by then, and a dial into a cut is given up later.
  stage.within(2_000);
  demand(stage, 'voters find each other', 5_000, () =>
    stage.world.peers.every((peer) => assemblyOf(peer).leadership.voters.every(({ linked }) => linked)),
  );
  stage.within(2 * ELECTION_MS);
  const [leader] = stage.leaders;
  if (!leader) throw new Violation('a sound leader stays', 'there is none, without any fault');
  const { voters } = assemblyOf(leader).leadership;
  const others = stage.world.peers.filter(
    (peer) => peer !== leader && voters.some(({ id }) => id === peer.replica.peerId),
  );
  return others.length < 2 ? [] : [leader, ...others];
}

/** A voter that does not hear it for a while deposes nobody, neither then nor when it is back. */
function keepsSoundLeader(stage: Stage): void {
  const [leader, other] = calm(stage);
  if (!leader || !other) return;
  const { term } = assemblyOf(leader).leadership;
  stage.world.network.cut(leader, other, 'hold');
  stage.within(3 * ELECTION_MS);
  stage.world.network.heal();
  stage.within(2 * ELECTION_MS);
  demand(
    stage,
    'a sound leader stays',
    0,
    () => stage.leaders[0] === leader && assemblyOf(leader).leadership.term === term,
  );
}

function replacesDeafLeader(stage: Stage): void {
  const [leader, ...others] = calm(stage);
  if (!leader) return;
  for (const other of others) stage.world.network.cutOneWay(other, leader, 'hold');
  demand(stage, 'a deaf leader goes', 3 * ELECTION_MS, () => !stage.leaders.includes(leader));
  demand(stage, 'a deaf leader is replaced', 15 * ELECTION_MS, () => takesWrite(stage));
}
