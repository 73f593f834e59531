/** The calls that the comparison with one server makes on a key, each with its meaning for the checker. */
import { isRecord } from '../../../src/model/base/is-json.ts';
import type { Database, KeyChange, TransactionResult } from '../../../src/index.ts';
import { HttpDataClient } from '../../torture/cluster/testbed/http-data-client.ts';
import type { Content, KeyOp, KeyResult } from './check-history.ts';

export type KeyKind = 'value' | 'first value' | 'object' | 'counter' | 'set';

export interface KeyTarget {
  readonly bucket: string;
  /** No other key may start with it. It is also the tag of its values. */
  readonly key: string;
  readonly kind: KeyKind;
  /** Present for a leader bucket: the leader bucket in which a transaction writes a second key. */
  readonly partnerBucket?: string | undefined;
  /** Present for a gossip bucket that every peer holds: another one, in which a commit deletes a second key. */
  readonly gossipPartner?: string | undefined;
}

/** A value, and the version that a read has returned with it. */
interface SeenValue {
  readonly value: string | null;
  readonly version: string | null;
}

export interface CallContext extends KeyTarget {
  /** No other call has this text. */
  readonly unique: string;
  /** The latest result of `entry`, which the callers share so that their conditions compete. */
  readonly latest: { seen: SeenValue };
  readonly pick: <T>(items: readonly T[]) => T;
}

export type Store = Database | HttpDataClient;

export interface PlannedCall {
  readonly op: KeyOp;
  /**
   * In a gossip bucket, a write may overlap only with the writes of its group, or with none if it is `alone`.
   * A plain write does not pass the deciding peer, so a concurrent condition may miss it.
   */
  readonly group: 'read' | 'plain' | 'decided' | 'alone';
  /** Resolves to `undefined` if the result promises nothing. A condition that fails may reject. */
  readonly send: (db: Store) => Promise<KeyResult | undefined>;
}

type Calls = Record<string, (context: CallContext) => PlannedCall>;

const MEMBERS = ['x', 'y'];

function toContent(value: unknown): Content {
  if (isRecord(value)) return Object.keys(value).sort();
  if (!Array.isArray(value)) return (value ?? null) as Content;
  return value.length > 0 ? (value as string[]).toSorted() : null;
}

function read(send: (db: Store) => Promise<unknown>): PlannedCall {
  return { op: { do: 'read' }, group: 'read', send: async (db) => toContent(await send(db)) };
}

/** The checker takes `false` for a failed condition, so each answer becomes a number. */
function find(
  op: KeyOp,
  ask: (db: Database) => Promise<number | boolean>,
  path: string,
  query: object,
): PlannedCall {
  async function askOverHttp(db: HttpDataClient): Promise<number | boolean> {
    const reply = await db.send<{ count: number } | boolean>('GET', path, query);
    return typeof reply === 'boolean' ? reply : reply.count;
  }
  const send = async (db: Store) => Number(await (db instanceof HttpDataClient ? askOverHttp(db) : ask(db)));
  return { op, group: 'read', send };
}

function write(op: KeyOp, group: PlannedCall['group'], send: (db: Store) => Promise<unknown>): PlannedCall {
  return { op, group, send: (db) => send(db).then(() => true) };
}

async function scan(db: Store, { bucket, key }: KeyTarget): Promise<unknown> {
  const range = { bucket, prefix: key };
  if (!(db instanceof HttpDataClient)) return (await db.entries(range).toArray())[0]?.value;
  const { entries } = await db.send<{ entries: { value: unknown }[] }>('GET', '/entries', range);
  return entries[0]?.value;
}

async function commit(db: Store, context: CallContext, version?: string | null): Promise<boolean> {
  const { bucket, key, unique, partnerBucket } = context;
  const partnerKey = `${key.slice(0, -1)}-${unique}`;
  if (db instanceof HttpDataClient) {
    const checks = version === undefined ? [] : [{ bucket, key, version }];
    const writes = [
      { bucket, key, value: unique },
      { bucket: partnerBucket, key: partnerKey, deleted: true },
    ];
    const { ok } = await db.send<TransactionResult>('POST', '/txn', {}, [...checks, ...writes]);
    return ok;
  }
  const operation = db.atomic();
  if (version !== undefined) operation.check(key, version, { bucket });
  operation.set(key, unique, { bucket }).delete(partnerKey, { bucket: partnerBucket });
  const { ok } = await operation.commit();
  return ok;
}

const READS: Calls = {
  get: ({ bucket, key }) => read((db) => db.get(key, { bucket })),
  getMany: ({ bucket, key }) => read(async (db) => (await db.getMany([key], { bucket }))[0]),
  entries: (context) => read((db) => scan(db, context)),
  count({ bucket, key }) {
    const range = { bucket, prefix: key };
    return find({ do: 'count' }, (db) => db.count(range), '/count', range);
  },
};

const countTagged: Calls[string] = ({ bucket, key }) => {
  const range = { bucket, tag: key };
  return find({ do: 'count tagged' }, (db) => db.count(range), '/count', range);
};

const SET_READS: Calls = {
  scard: ({ bucket, key }) =>
    find({ do: 'scard' }, (db) => db.scard(key, { bucket }), `/scard/${encodeURIComponent(key)}`, { bucket }),
  sismember({ bucket, key, pick }) {
    const member = pick(MEMBERS);
    const ask = (db: Database) => db.sismember(key, member, { bucket });
    return find({ do: 'sismember', member }, ask, `/sismember/${encodeURIComponent(key)}`, {
      bucket,
      member,
    });
  },
};

const readEntry: Calls[string] = ({ bucket, key, latest }) =>
  read(async (db) => {
    const entry = await db.entry(key, { bucket });
    latest.seen = { value: (entry?.value ?? null) as string | null, version: entry?.version ?? null };
    return entry?.value;
  });

const setIfVersion: Calls[string] = ({ bucket, key, unique, latest: { seen } }) =>
  write({ do: 'set', value: unique, ifValue: seen.value }, 'decided', (db) =>
    db.set(key, unique, { bucket, ifVersion: seen.version }),
  );

const VALUE_WRITES: Calls = {
  set: ({ bucket, key, unique }) =>
    write({ do: 'set', value: unique, isTagged: true }, 'plain', (db) =>
      db.set(key, unique, { bucket, tags: [key] }),
    ),
  batch: ({ bucket, key, unique }) =>
    write({ do: 'set', value: unique }, 'plain', (db) => db.batch([{ key, value: unique }], { bucket })),
  delete: ({ bucket, key }) => write({ do: 'delete' }, 'plain', (db) => db.delete(key, { bucket })),
  clear: ({ bucket, key }) => write({ do: 'delete' }, 'plain', (db) => db.clear({ bucket, prefix: key })),
  invalidate: ({ bucket, key }) =>
    write({ do: 'invalidate' }, 'plain', (db) => db.invalidate({ bucket, tag: key })),
  'set ifVersion': setIfVersion,
  'set ifVersion null': (context) =>
    setIfVersion({ ...context, latest: { seen: { value: null, version: null } } }),
  'batch ifVersion'({ bucket, key, unique, latest: { seen } }) {
    const change = { key, value: unique, ifVersion: seen.version } satisfies KeyChange;
    return write({ do: 'set', value: unique, ifValue: seen.value }, 'decided', (db) =>
      db.batch([change], { bucket }),
    );
  },
  'delete ifVersion': ({ bucket, key, latest: { seen } }) =>
    write({ do: 'delete', ifValue: seen.value }, 'decided', (db) =>
      db.delete(key, { bucket, ifVersion: seen.version }),
    ),
  'set idempotencyKey'({ bucket, key }) {
    const idempotencyKey = key;
    return write({ do: 'set', value: 'once', idempotencyKey }, 'decided', (db) =>
      db.set(key, 'once', { bucket, idempotencyKey }),
    );
  },
};

const TRANSACTIONS: Calls = {
  transaction: (context) => ({
    op: { do: 'set', value: context.unique },
    group: 'decided',
    send: (db) => commit(db, context),
  }),
  'transaction with a check'(context) {
    const { value, version } = context.latest.seen;
    const op = { do: 'set', value: context.unique, ifValue: value } as const;
    return { op, group: 'decided', send: (db) => commit(db, context, version) };
  },
};

function patch({ bucket, key }: KeyTarget, field: string, remove: string[] = []): PlannedCall {
  return write({ do: 'patch', field, remove }, 'decided', (db) =>
    db.patch(key, { [field]: 1 }, { bucket, remove }),
  );
}

const OBJECT_WRITES: Calls = {
  'set an object': ({ bucket, key }) =>
    write({ do: 'set', value: ['x'], isTagged: true }, 'plain', (db) =>
      db.set(key, { x: 1 }, { bucket, tags: [key] }),
    ),
  'create an object': ({ bucket, key }) =>
    write({ do: 'set', value: ['x'], ifValue: null }, 'decided', (db) =>
      db.set(key, { x: 1 }, { bucket, ifVersion: null }),
    ),
  'patch a new field': (context) => patch(context, context.unique),
  'patch another new field': (context) => patch(context, context.unique),
  'patch x': (context) => patch(context, 'x'),
  'patch and remove x': (context) => patch(context, context.unique, ['x']),
  invalidate: VALUE_WRITES['invalidate'] as Calls[string],
};

function increment({ bucket, key, partnerBucket }: KeyTarget, op: KeyOp & { do: 'incr' }): PlannedCall {
  const { by, min, max, clamp, idempotencyKey } = op;
  const isDecided = (min ?? max) !== undefined || idempotencyKey !== undefined;
  // A plain increment returns the sum at one peer, which may lack a concurrent increment.
  const hasExactResult = isDecided || partnerBucket !== undefined;
  return {
    op,
    group: isDecided ? 'decided' : 'plain',
    async send(db) {
      const { value } = await db.incr(key, by, { bucket, min, max, clamp, idempotencyKey });
      return hasExactResult ? value : undefined;
    },
  };
}

const COUNTER_WRITES: Calls = {
  incr: (context) => increment(context, { do: 'incr', by: context.pick([1, 10, 100]) }),
  'incr min': (context) => increment(context, { do: 'incr', by: context.pick([-1, 2]), min: 0 }),
  'incr max': (context) => increment(context, { do: 'incr', by: context.pick([-1, 2]), max: 3 }),
  'incr clamp': (context) =>
    increment(context, { do: 'incr', by: context.pick([-1, 2]), min: 0, max: 3, clamp: true }),
  'incr idempotencyKey': (context) =>
    increment(context, { do: 'incr', by: 1000, idempotencyKey: context.key + context.pick(['1', '2']) }),
  delete: ({ bucket, key }) => write({ do: 'delete' }, 'alone', (db) => db.delete(key, { bucket })),
};

const SET_WRITES: Calls = {
  sadd({ bucket, key, pick }) {
    const member = pick(MEMBERS);
    return write({ do: 'sadd', member }, 'plain', (db) => db.sadd(key, member, { bucket }));
  },
  'sadd a new member': ({ bucket, key, unique }) =>
    write({ do: 'sadd', member: unique }, 'plain', (db) => db.sadd(key, unique, { bucket })),
  srem({ bucket, key, pick }) {
    const member = pick(MEMBERS);
    return write({ do: 'srem', member }, 'plain', (db) => db.srem(key, member, { bucket }));
  },
  'sadd idempotencyKey': ({ bucket, key }) =>
    write({ do: 'sadd', member: 'x', idempotencyKey: key }, 'decided', (db) =>
      db.sadd(key, 'x', { bucket, idempotencyKey: key }),
    ),
  delete: ({ bucket, key }) => write({ do: 'delete' }, 'alone', (db) => db.delete(key, { bucket })),
};

const FIRST_WRITES: Calls = {
  'first set': ({ bucket, key, unique }) =>
    write({ do: 'set', value: unique, ifValue: null }, 'decided', (db) => db.set(key, unique, { bucket })),
};

interface ItemFields {
  readonly value?: string;
  readonly patch?: Record<string, number>;
  readonly incr?: number;
  readonly min?: number;
}

/** Writes the key, and deletes one in the partner bucket, in one commit. */
function commitInGossip(
  context: CallContext,
  op: KeyOp,
  group: PlannedCall['group'],
  fields: ItemFields,
): PlannedCall {
  const { bucket, key, gossipPartner } = context;
  const idempotencyKey = 'idempotencyKey' in op ? op.idempotencyKey : undefined;
  const partnerKey = `partner-${key}`;
  const send = (db: Store): Promise<TransactionResult> => {
    if (db instanceof HttpDataClient) {
      const items = [
        { bucket, key, ...fields },
        { bucket: gossipPartner, key: partnerKey, deleted: true },
      ];
      return db.send('POST', '/txn', { idempotencyKey }, items);
    }
    const operation = db.atomic();
    if (fields.value !== undefined) operation.set(key, fields.value, { bucket });
    if (fields.patch) operation.patch(key, fields.patch, { bucket });
    if (fields.incr !== undefined) operation.incr(key, fields.incr, { bucket, min: fields.min });
    return operation.delete(partnerKey, { bucket: gossipPartner }).commit({ idempotencyKey });
  };
  return {
    op,
    group,
    async send(db) {
      const result = await send(db);
      if (op.do !== 'incr') return true;
      return result.ok && group === 'decided' ? result.results[0]?.value : undefined;
    },
  };
}

const GOSSIP_COMMITS: Record<KeyKind, Calls> = {
  value: {
    'atomic set'(context) {
      const value = context.unique;
      return commitInGossip(context, { do: 'set', value }, 'plain', { value });
    },
  },
  'first value': {
    'atomic first set'(context) {
      const value = context.unique;
      return commitInGossip(context, { do: 'set', value, ifValue: null }, 'decided', { value });
    },
  },
  object: {
    'atomic patch'(context) {
      const field = context.unique;
      return commitInGossip(context, { do: 'patch', field, remove: [] }, 'decided', {
        patch: { [field]: 1 },
      });
    },
  },
  counter: {
    'atomic incr': (context) => commitInGossip(context, { do: 'incr', by: 1 }, 'plain', { incr: 1 }),
    'atomic incr min': (context) =>
      commitInGossip(context, { do: 'incr', by: -1, min: 0 }, 'decided', { incr: -1, min: 0 }),
    'atomic incr idempotencyKey'(context) {
      const op = { do: 'incr', by: 1000, idempotencyKey: `${context.key}3` } as const;
      return commitInGossip(context, op, 'decided', { incr: op.by });
    },
  },
  set: {},
};

const WRITES = {
  value: VALUE_WRITES,
  'first value': FIRST_WRITES,
  object: OBJECT_WRITES,
  counter: COUNTER_WRITES,
  set: SET_WRITES,
};

export function listReads({ kind }: KeyTarget): Calls {
  if (kind === 'set') return { ...READS, ...SET_READS };
  if (kind !== 'value') return READS;
  // Conditions need fresh versions, so many reads of a value return one.
  const entryReads = { entry: readEntry, 'entry again': readEntry, 'entry once more': readEntry };
  return { ...READS, 'count of a tag': countTagged, ...entryReads };
}

export function listWrites({ kind, partnerBucket, gossipPartner }: KeyTarget): Calls {
  if (gossipPartner !== undefined) return { ...WRITES[kind], ...GOSSIP_COMMITS[kind] };
  const hasTransactions = kind === 'value' && partnerBucket !== undefined;
  return hasTransactions ? { ...VALUE_WRITES, ...TRANSACTIONS } : WRITES[kind];
}
