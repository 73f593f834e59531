/** Scripted starts that reach states which random faults rarely reach. The seed varies their timing. */
import { getMessageType } from '../../../simulator/sim-network.ts';
import type { SimPeer } from '../../../simulator/sim-peer.ts';
import type { BucketDefinition } from '../../../src/model/placement/statements.ts';
import { findLink } from '../../../src/replica/core/replica-core.ts';
import { Violation } from '../violation.ts';
import type { Clients } from './clients.ts';
import { formatPeer, getCopyState, type PlacementCluster } from './cluster.ts';
import type { Faults } from './faults.ts';
import { findDivergence } from './final-checks.ts';
import type { BucketHistory } from './history.ts';
import { readLayout } from './layout-checks.ts';
import type { Members } from './members.ts';
import type { ClusterModel } from './model.ts';
import type { Operator } from './operator.ts';
import { isBehindOwnWatermark } from '../../../src/replica/core/bucket-state.ts';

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

/** Two holders in a partial view have no link to each other. Random links would take minutes to join them. */
function findEachOther({ cluster, model, members, operator }: Actors): void {
  const { world } = cluster;
  const partialView = { fullMeshMaxPeers: 2, activeViewSize: 2 };
  for (let i = 0; i < 6; i++) members.add({ shop: `s${i}` }, partialView);
  world.run(600);
  const x = world.random.pick(world.peers) as SimPeer;
  const y = world.peers.find((peer) => peer !== x && !findLink(x.replica.core, peer.replica.peerId));
  if (!y) return;
  operator.change(x, {
    do: 'create',
    name: 'a',
    policy: 'lww',
    on: [x, y].map(({ index }) => `shop=s${index}`),
  });
  const [{ name }] = [...model.histories.values()] as [BucketHistory];
  // An undelivered definition or announcement waits for anti-entropy, over several hops.
  const isKnown = (): boolean => y.replica.core.placement.listCopies(name).length === 2;
  world.run(world.now + 60_000, isKnown);
  if (!world.run(world.now + 5_000, () => getCopyState(y, name) === 'serving')) {
    throw new Violation('holders not linked', `${formatPeer(y)} does not reach ${formatPeer(x)}`);
  }
  cluster.count('unlinked holders joined');
}

/** A new peer takes only its share, a few shards at a time, and can leave again. A failure moves no shard. */
function rebalance({ cluster, model, members, operator, clients }: Actors): void {
  const { world } = cluster;
  const waitUntil = (what: string, holds: () => boolean): void => {
    const end = world.now + 40_000;
    while (!holds()) {
      if (world.now > end) throw new Violation('not converged', `${what}: ${findDivergence(cluster, model)}`);
      world.run(world.now + 100);
    }
  };
  const isConverged = (): boolean => findDivergence(cluster, model) === undefined;
  const addPeer = (): SimPeer => {
    members.add({}, {});
    return world.peers.at(-1) as SimPeer;
  };
  const first = addPeer();
  const second = addPeer();
  waitUntil('two peers', isConverged);
  operator.change(first, { do: 'create', name: 'a', policy: 'lww', shards: 15, replicas: 1 });
  waitUntil('first layout', isConverged);
  for (const history of model.histories.values()) {
    clients.set(getCopyState(first, history.name) ? first : second, history);
  }
  world.run(world.now + 200);
  const [definition] = first.replica.core.placement.catalog.list() as [BucketDefinition];
  const listHolders = () => readLayout(cluster, definition).map(([holder]) => holder);
  const before = listHolders();
  const countMoved = (): number => listHolders().filter((holder, shard) => holder !== before[shard]).length;
  const third = addPeer();
  world.run(world.now + 40_000, () => {
    const joining = model.listHeld(third).filter(({ name }) => getCopyState(third, name) === 'joining');
    if (joining.length > 4) throw new Violation('throttle', `${joining.length} shards join at a time`);
    return model.listHeld(third).length >= 5;
  });
  waitUntil('third peer', isConverged);
  if (countMoved() !== 5) {
    throw new Violation('needless move', `a third peer moves ${countMoved()} of 15 shards`);
  }
  // A second peer must confirm the failure. Either of them may then publish a layout, the second after 3.5 s.
  const formatLayout = (): string => readLayout(cluster, definition).flat().map(formatPeer).join();
  const balanced = formatLayout();
  second.crash();
  waitUntil('failure detection', () => first.replica.members.isDown(second.replica.peerId));
  world.run(world.now + 4_000);
  if (formatLayout() !== balanced) throw new Violation('needless move', 'shards move because a peer is down');
  members.start(second);
  members.decommission(third);
  waitUntil('decommission', () => !third.running);
  cluster.count('rebalances');
}

/** One peer is alone in its zone, so it must hold every shard although that makes the load uneven. */
function spreadOverZones({ cluster: { world }, members, operator }: Actors): void {
  for (const zone of ['eu', 'eu', 'us']) members.add({ zone }, {});
  world.run(world.random.integer(0, 200));
  operator.change(world.peers[0] as SimPeer, {
    do: 'create',
    name: 'a',
    policy: 'lww',
    shards: 3,
    replicas: 2,
  });
}

/** One of two remaining holders is cut off, and lacks the last write of the holder that leaves. */
function waitForEveryHolder(actors: Actors): void {
  const { world } = actors.cluster;
  const { x, history, move } = startPair(actors);
  actors.members.add({ shop: 'y' }, {});
  const late = world.peers.at(-1) as SimPeer;
  world.run(world.now + 800);
  world.network.split(new Set([late]));
  actors.clients.set(x, history);
  world.run(world.now + 200);
  move(x, 'y');
  world.run(world.now + 800);
}

/** The messages from which a peer can learn that it has become a voter. */
const LOG_MESSAGES: ReadonlySet<string> = new Set(['append', 'heartbeats', 'push', 'have', 'digest']);

/** Starts moving a leader bucket from its only voter `x` to `y`. Returns when `y` opens its copy. */
function startVoterChange({ cluster: { world }, model, members, operator, clients }: Actors): Pair {
  members.add({ shop: 'x' });
  members.add({ shop: 'y' });
  const [x, y] = world.peers as [SimPeer, SimPeer];
  operator.change(x, { do: 'create', name: 'a', policy: 'leader', on: ['shop=x'] });
  const [history] = [...model.histories.values()] as [BucketHistory];
  world.run(1_000);
  clients.set(x, history);
  world.run(world.now + 600);
  const { name, id } = model.getOwner(history);
  const move = (peer: SimPeer, shop: string): void =>
    operator.change(peer, { do: 'update', name, id, on: [`shop=${shop}`] });
  move(x, 'y');
  world.run(world.now + 5_000, () => getCopyState(y, history.name) !== undefined);
  return { x, y, history, move };
}

/** Whether `x` has proposed `y` as a voter, and therefore no longer lets it drop its copy. */
const isProposed = ({ x, y, history }: Pair): boolean =>
  x.getBucket(history.name).mayRelease?.(y.replica.peerId) === false;

/** The next voter does not learn of its vote, and is then unassigned. The group needs both copies. */
function stallVoterChange(actors: Actors): void {
  const { world } = actors.cluster;
  const pair = startVoterChange(actors);
  const { x, y, history, move } = pair;
  world.network.tamper = (from, _to, bytes) => {
    if (from !== x || !isProposed(pair)) return bytes;
    return LOG_MESSAGES.has(getMessageType(bytes)) ? undefined : bytes;
  };
  world.run(world.now + 5_000, () => isProposed(pair));
  const hasLeft = (): boolean =>
    x.getBucket(history.name).isVoter && getCopyState(x, history.name) !== 'serving';
  if (world.run(world.now + 350, hasLeft)) {
    throw new Violation('unavailable', `the voter ${formatPeer(x)} no longer serves ${history.name}`);
  }
  move(y, 'x');
  world.run(world.now + 1_000);
  world.network.tamper = (_from, _to, bytes) => bytes;
}

/** The next voter crashes before it has flushed any write, and is then unassigned. */
function crashNextVoter(actors: Actors): void {
  const { world } = actors.cluster;
  const pair = startVoterChange(actors);
  const { x, y, move } = pair;
  const { flushMs } = y.options;
  Object.assign(y.options, { flushMs: [500, 500] });
  world.run(world.now + 5_000, () => isProposed(pair));
  y.crash({ kept: 0 });
  Object.assign(y.options, { flushMs });
  world.network.partition(x, y);
  actors.members.start(y);
  move(y, 'x');
  world.run(world.now + 300);
}

/**
 * A new holder starts its sync from a holder that has collected a tombstone. That source stops, and a holder
 * that has missed the delete returns.
 * @param isLost selects the messages of the source that never arrive, by their type
 */
function continueFromOutdated(actors: Actors, isLost: (type: string) => boolean): void {
  const { cluster, model, members, operator, clients } = actors;
  const { world } = cluster;
  const addHolder = (): SimPeer => {
    members.add({ shop: 'x' }, { evictAfterMs: 3_000, deltaChunkBytes: 40 });
    return world.peers.at(-1) as SimPeer;
  };
  const source = addHolder();
  const outdated = addHolder();
  operator.change(source, { do: 'create', name: 'a', policy: 'lww', on: ['shop=x'] });
  const [history] = [...model.histories.values()] as [BucketHistory];
  world.run(5_000, () => getCopyState(outdated, history.name) === 'serving');
  for (const name of ['deleted', 'k1', 'k2', 'k3']) {
    clients.set(source, history, history.marker + name);
    world.run(world.now + 300);
  }
  outdated.leave();
  source.write(history.name, { key: `${history.marker}deleted`, value: null });
  // The source evicts the stopped holder, and collects the tombstone.
  world.run(world.now + 20_000);
  world.network.tamper = (from, _to, bytes) =>
    from === source && isLost(getMessageType(bytes)) ? undefined : bytes;
  const joining = addHolder();
  world.run(world.now + 2_000);
  source.leave();
  world.network.tamper = (_from, _to, bytes) => bytes;
  members.start(outdated);
  joining.request({ kind: 'addPeer', url: outdated.url });
  world.run(world.now + 5_000);
}

/** The new holder covers the tombstone, but not the deleted value. */
function interruptAfterFirstChunk(actors: Actors): void {
  const { world } = actors.cluster;
  let chunks = 0;
  continueFromOutdated(actors, (type) => {
    if (type !== 'chunk' || !hasAdoptedWatermark(world.peers)) return false;
    chunks++;
    return chunks > 1;
  });
}

/** The new holder has only the watermark, and does not know that its source is a member. */
function interruptBeforeFirstChunk(actors: Actors): void {
  const { world } = actors.cluster;
  continueFromOutdated(actors, (type) => {
    if (type === 'chunk') return hasAdoptedWatermark(world.peers);
    return type === 'members';
  });
}

const hasAdoptedWatermark = (peers: readonly SimPeer[]): boolean =>
  peers.some(({ replica }) => [...replica.core.buckets.values()].some(isBehindOwnWatermark));

/** These scenarios take little time, so they run more often than the others. */
const QUICK = [relyOnEachOther, returnToInitialHolder];
export const SCENARIOS = [
  ...QUICK,
  ...QUICK,
  findEachOther,
  rebalance,
  ...QUICK,
  stallVoterChange,
  crashNextVoter,
  spreadOverZones,
  waitForEveryHolder,
  interruptAfterFirstChunk,
  interruptBeforeFirstChunk,
];
