/** The workloads that write single keys. Each has its own keys, and writes a new value each time. */
import type { Database } from '../../../../src/index.ts';
import type { Choices } from '../choices.ts';
import { type CounterModel, type ValueState, toValueState } from '../model.ts';
import type { PlannedBucket, WorkloadName } from '../plan.ts';
import type { CallOutcome } from '../recorder.ts';
import type { PooledClient } from '../testbed/client-pool.ts';
import type { Deployment, LiveBucket } from '../testbed/deployment.ts';
import type { ClusterWorkload } from './workload.ts';

/** Few enough that a key is often written on both sides of a partition. */
const KEYS_AT_A_TIME = 3;
const NEW_KEY_INTERVAL_MS = 400;
const CALLERS = 3;
const WRITE_GAP_MS = 5;
const SET_MEMBER = 'member';
/** Only these counters are deleted, so that no delete hides a wrong sum in the others. */
const DELETABLE_PREFIX = 'counters/deletable/';
/** The amounts differ in magnitude, so that an increment that may survive a delete hides no other amount. */
const AMOUNTS = { beforeDelete: 100, duringDelete: 1, afterDelete: 10 };
/** Each counter is deleted once, because a second delete would hide an amount that has returned. */
const deletedCounters = new WeakSet<CounterModel>();
let lastValue = 0;

/** Most keys are in use only briefly, so that no later write hides a wrong value. The others span all steps. */
function chooseKeyNumber(choose: Choices): number {
  const first = choose.chance(0.75) ? Math.floor(performance.now() / NEW_KEY_INTERVAL_MS) : 0;
  return first + choose.integer(1, KEYS_AT_A_TIME);
}

/** One round of a workload: a key, a new value, and the clients that it may use. */
class Round {
  readonly deployment: Deployment;
  readonly choose: Choices;
  readonly bucket: LiveBucket;
  readonly options: { readonly bucket: string };
  readonly value = `v${++lastValue}`;
  readonly #feature: WorkloadName;
  key: string;
  client: PooledClient;
  isCondition = false;

  constructor(deployment: Deployment, choose: Choices, feature: WorkloadName, bucket: LiveBucket) {
    this.deployment = deployment;
    this.choose = choose;
    this.bucket = bucket;
    this.options = { bucket: bucket.name };
    this.#feature = feature;
    this.key = `${feature}/{${chooseKeyNumber(choose)}}a`;
    this.client = choose.one(deployment.clients.all);
  }

  get model() {
    return this.bucket.model.register(this.key);
  }

  useLibraryClient(): Database {
    const client = this.choose.one(this.deployment.clients.library);
    this.client = client;
    return client.db;
  }

  useAnyClient(): void {
    this.client = this.choose.one(this.deployment.clients.all);
  }

  useNewKey(): void {
    this.key = `${this.#feature}/${this.value}`;
  }

  call<T>(operation: string, send: () => Promise<T>): Promise<CallOutcome<T>> {
    const { client, bucket, isCondition } = this;
    const target = { feature: this.#feature, client, bucket, isCondition };
    return this.deployment.call(target, `${this.key} ${operation}`, send);
  }

  /** Makes a call that leaves `value` at each of the keys. Returns whether it was acknowledged. */
  async write(
    operation: string,
    value: unknown,
    send: () => Promise<unknown>,
    keys = [this.key],
  ): Promise<boolean> {
    const state = toValueState(value);
    const { status } = await this.call(`${operation} ${state ?? ''}`, send);
    for (const key of keys) {
      const model = this.bucket.model.register(key);
      model.write(state, status);
      // A limit: tombstones do not wait for a temporary peer, so its write may outlive a later delete.
      if (status === 'acknowledged' && this.client.peer?.isTemporary) model.write(state, 'unknown');
    }
    return status === 'acknowledged';
  }

  async removeObserved(operation: string, send: () => Promise<unknown>): Promise<void> {
    const { status } = await this.call(operation, send);
    // A bulk delete that fails may be partly done.
    this.model.removeObserved(status === 'rejected' ? 'unknown' : status);
  }

  async read(
    operation: string,
    send: () => Promise<unknown>,
    isAllowed: (state: ValueState) => boolean,
  ): Promise<void> {
    const outcome = await this.call(operation, send);
    if (outcome.status !== 'acknowledged' || this.bucket.isDeleted) return;
    const state = toValueState(outcome.value);
    if (isAllowed(state)) return;
    const call = `${this.client.name} ${this.bucket.name} ${this.key} ${operation}`;
    this.deployment.recorder.fail(
      `wrong read: ${call} returned ${String(state)} instead of ${this.model.toString()}`,
    );
  }
}

async function get(round: Round): Promise<void> {
  const { client, key, options, model } = round;
  await round.read(
    'get',
    () => client.db.get(key, options),
    (state) => model.allowsStaleRead(state),
  );
}

async function getMany(round: Round): Promise<void> {
  const { key, options, model } = round;
  const db = round.useLibraryClient();
  const send = async (): Promise<unknown> => (await db.getMany([key, 'absent'], options))[0];
  await round.read('getMany', send, (state) => model.allowsStaleRead(state));
}

async function scan(round: Round): Promise<void> {
  const { key, options, model } = round;
  const db = round.useLibraryClient();
  const send = async (): Promise<unknown> => {
    const entries = await db.entries({ ...options, prefix: 'values/{' }).toArray();
    return entries.find((entry) => entry.key === key)?.value;
  };
  await round.read('entries', send, (state) => model.allowsStaleRead(state));
}

async function getStale(round: Round): Promise<void> {
  const { client, key, options, model } = round;
  const send = () => client.db.get(key, { ...options, consistency: 'stale' });
  await round.read('stale get', send, (state) => model.allowsStaleRead(state));
}

/** In a leader bucket, this is the default. */
async function getLinearizable(round: Round): Promise<void> {
  const { client, key, options, model } = round;
  const send = () => client.db.get(key, options);
  await round.read('linearizable get', send, (state) => model.allows(state));
}

async function set(round: Round): Promise<void> {
  const { client, key, value, options } = round;
  await round.write('set', value, () => client.db.set(key, value, options));
}

/** A delete wins against the change of a record whose peer has not received that delete. */
async function setRecord(round: Round): Promise<void> {
  const { client, key, value, options } = round;
  const { status } = await round.call(`set ${value}`, () => client.db.set(key, { value }, options));
  const state = toValueState({ value });
  round.model.changeObserved(state, status);
  // A limit: tombstones do not wait for a temporary peer, so its write may outlive a later delete.
  if (status === 'acknowledged' && client.peer?.isTemporary) round.model.write(state, 'unknown');
}

/** The peer of the second client may not know yet that the write is committed. */
async function setAndGetLinearizable(round: Round): Promise<void> {
  await set(round);
  round.useAnyClient();
  await getLinearizable(round);
}

/** The next call on the key may miss this write. */
async function setAsynchronously(round: Round): Promise<void> {
  const { client, key, value } = round;
  const options = { ...round.options, acks: 1 };
  await round.write('set with acks 1', value, () => client.db.set(key, value, options));
}

async function setOnce(round: Round): Promise<void> {
  round.isCondition = true;
  round.useNewKey();
  await set(round);
}

async function setIfAbsent(round: Round): Promise<void> {
  round.isCondition = true;
  round.useNewKey();
  const { key, value, options } = round;
  const db = round.useLibraryClient();
  const conditions = { ifVersion: null, idempotencyKey: value, acks: 'majority' } as const;
  await round.write('set if absent', value, () => db.set(key, value, { ...options, ...conditions }));
}

async function load(round: Round): Promise<void> {
  round.useNewKey();
  const { key, value, options } = round;
  const db = round.useLibraryClient();
  await round.call('getOrSet', () => db.getOrSet(key, () => value, options));
  // A cache may return a loaded value without storing it.
  round.model.write(toValueState(value), 'unknown');
}

async function batch(round: Round): Promise<void> {
  const { client, key, options, choose } = round;
  const keys = [key, key.replace(/a$/, 'b')];
  const value = choose.chance(0.7) ? round.value : undefined;
  const changes = keys.map((each) => (value ? { key: each, value } : { key: each, deleted: true as const }));
  await round.write('batch', value, () => client.db.batch(changes, options), keys);
}

async function remove(round: Round): Promise<void> {
  const { client, key, options } = round;
  await round.write('delete', undefined, () => client.db.delete(key, options));
}

async function removeObserved(round: Round): Promise<void> {
  const { client, key, options } = round;
  await round.removeObserved('delete', () => client.db.delete(key, options));
}

async function clear(round: Round): Promise<void> {
  const { client, key, options } = round;
  await round.removeObserved('clear', () => client.db.clear({ ...options, prefix: key }));
}

async function addSetMember(round: Round): Promise<void> {
  const { client, key, options } = round;
  await round.write('sadd', [SET_MEMBER], () => client.db.sadd(key, SET_MEMBER, options));
}

async function removeSetMember(round: Round): Promise<void> {
  const { client, key, options } = round;
  await round.removeObserved('srem', () => client.db.srem(key, SET_MEMBER, options));
}

export const MAX_TTL_MS = 1000;
const chooseTtl = (choose: Choices): number => choose.one([125, 250, 500, MAX_TTL_MS]);

async function setWithTtl(round: Round): Promise<void> {
  // A later write of the same key would hide an expiry that a reader has missed.
  if (round.choose.chance(0.7)) round.useNewKey();
  const { client, key, value, options } = round;
  const ttlMs = chooseTtl(round.choose);
  const send = () => client.db.set(key, value, { ...options, ttlMs });
  const { status } = await round.call(`set ${value} for ${ttlMs} ms`, send);
  round.model.writeTransient(toValueState(value), status);
}

async function touch(round: Round): Promise<void> {
  const { client, key, options } = round;
  const ttlMs = chooseTtl(round.choose);
  await round.removeObserved(`touch for ${ttlMs} ms`, () => client.db.touch(key, { ...options, ttlMs }));
}

async function setWithTag(round: Round): Promise<void> {
  const { client, key, value, options } = round;
  await round.write('set', value, () => client.db.set(key, value, { ...options, tags: [key] }));
}

/** Each value of this workload has its key as a tag. */
async function listByTag(round: Round): Promise<void> {
  const { key, options, model } = round;
  const db = round.useLibraryClient();
  const send = async (): Promise<unknown> => {
    const [entry] = await db.entries({ ...options, tag: key }).toArray();
    return entry?.value;
  };
  await round.read('entries by tag', send, (state) => model.allowsStaleRead(state));
}

async function invalidate(round: Round): Promise<void> {
  const { client, key, options } = round;
  const send = () => client.db.invalidate({ ...options, tag: key });
  const isAcknowledged = await round.write('invalidate', undefined, send);
  // A bulk delete that fails may be partly done.
  if (!isAcknowledged) round.model.write(undefined, 'unknown');
}

async function setEphemeral(round: Round): Promise<void> {
  const { key, value, options } = round;
  const db = round.useLibraryClient();
  await round.write('set', value, () => db.set(key, value, { ...options, ephemeral: true }));
}

async function setEphemeralAndClose(round: Round): Promise<void> {
  const { client, deployment, key, value, options } = round;
  const { peer } = client;
  if (!peer) return;
  const { status } = await round.call(`set ${value} and close`, async () => {
    const db = await deployment.clients.connectTo(peer);
    return db.set(key, value, { ...options, ephemeral: true }).finally(() => db.close());
  });
  round.model.writeTransient(toValueState(value), status);
}

async function setOnNewConnection(round: Round): Promise<void> {
  round.useNewKey();
  const { deployment, choose, key, value, options } = round;
  const peer = choose.oneIfAny(deployment.clients.peers);
  if (!peer) return;
  await round.write(`connect to ${peer.name} and set`, value, async () => {
    const db = await deployment.clients.connectTo(peer);
    return db.set(key, value, options).finally(() => db.close());
  });
}

async function increment(round: Round, amount = round.choose.one([-2, 1, 3])): Promise<void> {
  const { client, key, options } = round;
  const { status } = await round.call(`incr ${amount}`, () => client.db.incr(key, amount, options));
  round.bucket.model.counter(key).add(amount, status);
}

/** A client may send this write again after a failover or a takeover. It must still count once. */
async function incrementWithKey(round: Round): Promise<void> {
  round.isCondition = true;
  const { key, value, options } = round;
  const db = round.useLibraryClient();
  const send = () => db.incr(key, 1, { ...options, idempotencyKey: value });
  const { status } = await round.call(`incr 1 with the key ${value}`, send);
  round.bucket.model.counter(key).add(1, status);
}

async function createDeletableCounter(round: Round): Promise<void> {
  round.key = DELETABLE_PREFIX + round.value;
  await increment(round, AMOUNTS.beforeDelete);
  round.useAnyClient();
  await increment(round, AMOUNTS.beforeDelete);
}

/** Deletes a counter that every peer has. No concurrent or later increment may bring back its sum. */
async function deleteCounter(round: Round): Promise<void> {
  const { bucket, choose, client, options } = round;
  const candidates = [...bucket.model.counters].filter(
    ([key, model]) =>
      key.startsWith(DELETABLE_PREFIX) && model.hasSettledValue && !deletedCounters.has(model),
  );
  const chosen = choose.oneIfAny(candidates);
  if (!chosen) return createDeletableCounter(round);
  const [key, model] = chosen;
  deletedCounters.add(model);
  round.key = key;
  const deleting = round.call('delete', () => client.db.delete(key, options));
  round.useAnyClient();
  if (choose.chance(0.7)) await increment(round, AMOUNTS.duringDelete);
  const { status } = await deleting;
  model.removeObserved(status);
  round.useAnyClient();
  if (choose.chance(0.5)) await increment(round, AMOUNTS.afterDelete);
}

/** Writes in a session, and continues that session through another client. */
async function continueSession(round: Round): Promise<void> {
  round.useNewKey();
  const { key, value, options } = round;
  const session = round.useLibraryClient().session();
  if (!(await round.write('set', value, () => session.set(key, value, options)))) return;
  const other = round.useLibraryClient();
  const send = () => other.session(session.sessionToken()).get(key, options);
  await round.read('get in the session', send, (state) => state === toValueState(value));
}

/** A session that has read another client's write must read it through any other client too. */
async function repeatSessionRead(round: Round): Promise<void> {
  round.useNewKey();
  const { key, value, options, choose } = round;
  const writer = round.useLibraryClient();
  if (!(await round.write('set', value, () => writer.set(key, value, options)))) return;
  const session = round.useLibraryClient().session();
  const first = await round.call('get in a new session', () => session.get(key, options));
  if (first.status !== 'acknowledged' || first.value !== value) return;
  const other = round.useLibraryClient().session(session.sessionToken());
  const scanKey = async (): Promise<unknown> => {
    const entries = await other.entries({ ...options, prefix: key }).toArray();
    return entries.find((entry) => entry.key === key)?.value;
  };
  const send = choose.chance(0.5) ? scanKey : () => other.get(key, options);
  await round.read('read again in the session', send, (state) => state === toValueState(value));
}

type Operations = Partial<Record<PlannedBucket['policy'], ((round: Round) => Promise<void>)[]>>;

const READS = [get, getStale, getMany, scan];
const VALUES = [...READS, set, set, set, batch, remove, remove, clear, setIfAbsent, load];
const TTLS = [get, set, setWithTtl, setWithTtl, setWithTtl, touch];
const COUNTERS = [increment, increment, incrementWithKey, createDeletableCounter, deleteCounter];
const SESSIONS = [continueSession, repeatSessionRead];
const TAGS = [get, listByTag, setWithTag, setWithTag, invalidate];

/** The operations of each workload, by policy. An operation that is listed twice is twice as frequent. */
const OPERATIONS = {
  values: {
    lww: [...VALUES, setAsynchronously],
    leader: [...VALUES, getLinearizable, setAndGetLinearizable, setAndGetLinearizable],
    fww: [setOnce],
    record: [...READS, setRecord, setRecord, setRecord, remove, clear],
    siblings: [...READS, set, set, removeObserved],
    set: [...READS, addSetMember, addSetMember, removeSetMember, removeObserved],
  },
  ttls: { lww: TTLS, leader: TTLS },
  tags: { lww: TAGS, leader: TAGS },
  ephemeral: { lww: [setEphemeral, setEphemeral, setEphemeral, remove, remove, setEphemeralAndClose] },
  counters: { counter: COUNTERS, leader: COUNTERS },
  reconnects: { lww: [setOnNewConnection], leader: [setOnNewConnection] },
  sessions: {
    lww: SESSIONS,
    fww: SESSIONS,
    siblings: SESSIONS,
    leader: [...SESSIONS, setAndGetLinearizable],
  },
} satisfies Record<string, Operations>;

export function createKeyWorkloads(
  deployment: Deployment,
  feature: keyof typeof OPERATIONS,
): ClusterWorkload[] {
  const operations: Operations = OPERATIONS[feature];
  const busyKeys = new Set<string>();
  const work = async (choose: Choices): Promise<void> => {
    const bucket = choose.oneIfAny(deployment.buckets.filter(({ policy }) => policy in operations));
    if (!bucket) return;
    const round = new Round(deployment, choose, feature, bucket);
    const busyKey = `${bucket.name} ${round.key}`;
    if (busyKeys.has(busyKey)) return;
    busyKeys.add(busyKey);
    const operation = choose.one(operations[bucket.policy] ?? []);
    await operation(round);
    // Timestamps count milliseconds, so the next write of the key must wait to be the later one.
    setTimeout(() => busyKeys.delete(busyKey), WRITE_GAP_MS);
  };
  // With several callers, the work continues while one of them waits for an unreachable peer.
  return Array.from({ length: CALLERS }, () => ({ work }));
}

/** A limit: an ephemeral key ends when a fault separates its writer from its host. */
export function allowLossOfEphemeralKeys(deployment: Deployment): void {
  for (const { model } of deployment.buckets) {
    for (const [key, register] of model.registers) {
      if (key.startsWith('ephemeral/')) register.write(undefined, 'unknown');
    }
  }
}
