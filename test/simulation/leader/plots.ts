import type { SimPeer } from '../../../simulator/sim-peer.js';
import type { Callers } from './callers.js';
import { assemblyOf, ELECTION_MS, type Stage } from './stage.js';

/** A story that takes too many coincidences for chance to tell it. Who does what is said; how long things take is up to the seed. */
export type Plot = (stage: Stage, callers: Callers) => void;

/** Three voters, of which the first leads. */
function three(stage: Stage): [SimPeer, SimPeer, SimPeer] {
  const add = (): SimPeer => stage.add([0, 1, 2]);
  const peers: [SimPeer, SimPeer, SimPeer] = [add(), add(), add()];
  stage.within(ELECTION_MS);
  return peers;
}

/** Nobody is told: messages just vanish. */
function isolate({ world }: Stage, peer: SimPeer): void {
  for (const other of world.peers) if (other !== peer) world.network.cut(peer, other, 'lose');
}

/** It dies as soon as it has acknowledged a write, before anybody has heard that this is decided. */
function acknowledgeAndDie(stage: Stage, leader: SimPeer): void {
  stage.answerTo(leader, { do: 'write', ops: [{ key: 'a', value: '"last"' }], isHasty: false });
  leader.crash();
}

const longTail: Plot = (stage, callers) => {
  const [first] = three(stage);
  isolate(stage, first);
  for (let i = 0; i < 20; i++) callers.act(first);
  stage.within(3 * ELECTION_MS);
  for (const successor of stage.leaders) acknowledgeAndDie(stage, successor);
  stage.world.network.heal();
  stage.within(3 * ELECTION_MS);
};

const deposedUnawares: Plot = (stage, callers) => {
  const [first] = three(stage);
  isolate(stage, first);
  for (let ms = 0; ms < 2 * ELECTION_MS; ms += 20) stage.world.after(ms, () => callers.read(first));
  stage.within(2 * ELECTION_MS);
};

const forgetfulWitness: Plot = (stage) => {
  const [first, witness, absent] = three(stage);
  absent.crash();
  acknowledgeAndDie(stage, first);
  witness.crash();
  witness.disk.isUnreliable = true;
  for (const peer of [witness, absent]) peer.start();
  stage.within(4 * ELECTION_MS);
};

const hastyFounder: Plot = (stage) => {
  const [bootstrapper, other] = [stage.add([0], { flushMs: [1, 60] }), stage.add([0])];
  stage.world.run(1_000, () => assemblyOf(other).context.log.hardState.founding !== null);
  bootstrapper.crash();
};

/** A leader that is cut off makes itself the only voter, twice. */
const coup: Plot = (stage) => {
  const [first] = three(stage);
  isolate(stage, first);
  for (let i = 0; i < 2; i++) stage.ask(first, { do: 'voters', peers: [first.replica.peerId] });
  stage.within(3 * ELECTION_MS);
};

/** A successor gets one message out, to the voter that lacks what was acknowledged last. */
const briefReign: Plot = (stage) => {
  const [first, heir, absent] = three(stage);
  absent.leave();
  stage.ask(first, { do: 'write', ops: [{ key: 'b', value: '"before"' }], isHasty: false });
  acknowledgeAndDie(stage, first);
  absent.start();
  stage.world.run(stage.world.now + 5 * ELECTION_MS, () => assemblyOf(heir).role === 'leader');
  isolate(stage, heir);
  first.start();
  stage.within(4 * ELECTION_MS);
};

export const PLOTS: readonly Plot[] = [
  longTail,
  deposedUnawares,
  forgetfulWitness,
  hastyFounder,
  coup,
  briefReign,
];
