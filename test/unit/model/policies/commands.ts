import fc from '../../../tools/properties.ts';
import { toSetMemberKey } from '../../../../src/model/policies/set.ts';
import type { LocalOp } from '../../../../src/model/write-op.ts';
import type { Policy, PolicyName } from '../../../../src/model/policies/policy.ts';
import { ModelCluster } from './world.ts';

const REPLICAS = 3;
const replicaIndex = fc.integer({ min: 0, max: REPLICAS - 1 });
const randomNumber = fc.nat({ max: 1_000 });
/**
 * Picks one of two keys. Both keys share one sequence number counter, so the sequence numbers of each key are
 * not consecutive. Most commands use the first key, to create conflicts.
 */
const keyIndex = fc.constantFrom(0, 0, 0, 1);

/**
 * Generates one step of a history. The random number `by` has several uses. It chooses between a put and a
 * delete, determines the size of an increment, and selects an earlier read or write.
 */
const command = fc.oneof(
  {
    weight: 4,
    arbitrary: fc.record({ type: fc.constant('write'), at: replicaIndex, key: keyIndex, by: randomNumber }),
  },
  {
    weight: 2,
    arbitrary: fc.record({
      type: fc.constant('writeSeen'),
      at: replicaIndex,
      key: keyIndex,
      by: randomNumber,
    }),
  },
  {
    weight: 2,
    arbitrary: fc.record({ type: fc.constant('read'), at: replicaIndex, key: keyIndex, by: randomNumber }),
  },
  {
    weight: 3,
    arbitrary: fc.record({ type: fc.constant('take'), at: replicaIndex, key: keyIndex, by: randomNumber }),
  },
  {
    weight: 2,
    arbitrary: fc.record({ type: fc.constant('sync'), at: replicaIndex, key: keyIndex, by: randomNumber }),
  },
  {
    weight: 1,
    arbitrary: fc.record({ type: fc.constant('drop'), at: replicaIndex, key: keyIndex, by: randomNumber }),
  },
);
type Command = typeof command extends fc.Arbitrary<infer T> ? T : never;

export const commands = (maxLength = 40): fc.Arbitrary<Command[]> =>
  fc.array(command, { maxLength, size: 'max' });

export const buildKey = (policy: PolicyName, index: number): string => {
  const key = index === 0 ? 'k' : 'l';
  return policy === 'set' ? toSetMemberKey(key, 'm') : key;
};

/** Returns the amount by which a write changes a counter. */
export const toIncrement = (by: number): number => (by % 7) - 2;

export function buildOp(policy: PolicyName, index: number, by: number, deletes: boolean): LocalOp {
  const key = buildKey(policy, index);
  if (deletes && by % 3 === 0) return { key, value: null };
  if (policy === 'counter') return { key, increment: toIncrement(by) };
  return { key, value: policy === 'set' ? 'true' : String(by) };
}

export interface PlayOptions {
  deletes?: boolean;
  drops?: boolean;
  /** Called after each command. */
  check?: (world: ModelCluster) => void;
}

/** Runs the generated commands on a new model cluster, and returns the cluster. */
export function play(policy: Policy, list: readonly Command[], options: PlayOptions = {}): ModelCluster {
  const world = new ModelCluster(policy, REPLICAS);
  for (const step of list) {
    perform(world, step, options);
    options.check?.(world);
  }
  return world;
}

function perform(
  world: ModelCluster,
  { type, at, key, by }: Command,
  { deletes = true, drops = false }: PlayOptions,
): void {
  const replica = world.replicas[at];
  const distance = 1 + (by % (REPLICAS - 1));
  const source = world.replicas[(at + distance) % REPLICAS];
  if (!replica || !source) return;
  const { name } = world.policy;
  const text = buildKey(name, key);
  if (type === 'read') {
    world.read(replica, text);
  } else if (type === 'take') {
    const entry = world.log[by % world.log.length];
    if (entry) world.receive(replica, entry);
  } else if (type === 'sync') {
    const maxWrites = by % 5 === 0 ? Infinity : 1 + (by % 3);
    world.sync(source, replica, maxWrites);
  } else if (type === 'drop') {
    if (drops) world.dropTombstones(replica);
  } else {
    const readings = world.readings.filter((reading) => reading.key === text);
    const usesContext = type === 'writeSeen' && (name === 'siblings' || name === 'set');
    const basedOn = usesContext ? readings[by % readings.length] : undefined;
    world.write(replica, buildOp(name, key, by, deletes), basedOn);
  }
}
