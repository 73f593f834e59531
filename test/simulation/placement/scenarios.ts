/** Scripted starts that reach states which random faults rarely reach. The seed varies their timing. */
import type { SimPeer } from '../../../simulator/sim-peer.js';
import type { Clients } from './clients.js';
import { getCopyState, type PlacementCluster } from './cluster.js';
import type { Faults } from './faults.js';
import type { BucketHistory } from './history.js';
import type { Members } from './members.js';
import type { ClusterModel } from './model.js';
import type { Operator } from './operator.js';

export interface Actors {
  readonly cluster: PlacementCluster;
  readonly model: ClusterModel;
  readonly members: Members;
  readonly operator: Operator;
  readonly clients: Clients;
  readonly faults: Faults;
}

interface Pair {
  readonly x: SimPeer;
  readonly y: SimPeer;
  readonly history: BucketHistory;
  /** Places the bucket on one shop, by a request to `peer`. */
  readonly move: (peer: SimPeer, shop: string) => void;
}

/** Starts the shops `x` and `y`, which both hold one bucket with a few writes. */
function startPair({ cluster: { world }, model, members, operator, clients }: Actors): Pair {
  members.add({ shop: 'x' });
  members.add({ shop: 'y' });
  const [x, y] = world.peers as [SimPeer, SimPeer];
  operator.change(x, { do: 'create', name: 'a', policy: 'lww', on: ['shop=x', 'shop=y'] });
  const [history] = [...model.histories.values()] as [BucketHistory];
  world.run(5_000, () => getCopyState(y, history.name) === 'serving');
  for (const peer of [x, y]) clients.set(peer, history);
  world.run(world.now + 600);
  const { name, id } = model.getOwner(history);
  const move = (peer: SimPeer, shop: string): void =>
    operator.change(peer, { do: 'update', name, id, on: [`shop=${shop}`] });
  return { x, y, history, move };
}

/** Each of two holders believes that the other one keeps the bucket. */
function relyOnEachOther(actors: Actors): void {
  const { world } = actors.cluster;
  const { x, y, move } = startPair(actors);
  if (world.random.float() < 0.3) world.network.partition(x, y);
  else actors.faults.loseGossip(1_000);
  move(x, 'y');
  world.after(world.random.pick([0, 0, 10, 300]) ?? 0, () => move(y, 'x'));
  world.run(world.now + 1_000);
}

/** The initial holder hands the bucket over, and is then assigned again. It may know of no other copy. */
function returnToInitialHolder(actors: Actors): void {
  const { world } = actors.cluster;
  const { x, history, move } = startPair(actors);
  move(x, 'y');
  world.run(world.now + 3_000, () => !getCopyState(x, history.name));
  if (world.random.float() < 0.5) actors.members.evictOther(x);
  move(x, 'x');
  world.run(world.now + 500);
  actors.clients.act(x);
}

export const SCENARIOS = [relyOnEachOther, returnToInitialHolder];
