/** Writes and reads the sample data of the golden data directory and the golden backup. */
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { MAX_TTL_MS } from '../../src/contract/limits.ts';
import { type ConfigInput, Peer } from '../../src/index.ts';
import { toHex } from '../../src/model/base/bytes.ts';
import type { Entry } from '../../src/model/entry.ts';
import type { PolicyName } from '../../src/model/policies/policy.ts';
import { newId } from '../../src/runtime/new-id.ts';
import { type LogRecord, RecordReader } from '../../src/storage/log/record-codec.ts';
import { compactStore } from '../tools/compact-store.ts';
import { eventually } from '../tools/eventually.ts';
import { REPOSITORY } from './golden-files.ts';

/** The store keeps the addresses of its peers. No test listens on these ports. */
const OWN_URL = 'http://127.0.0.1:7';
const OTHER_URL = 'http://127.0.0.1:9';

const BUCKETS = {
  lww: { policy: 'lww' },
  fww: { policy: 'fww' },
  siblings: { policy: 'siblings' },
  counter: { policy: 'counter' },
  set: { policy: 'set' },
  leader: { policy: 'leader', voters: [OWN_URL] },
  record: { policy: 'record' },
} as const satisfies Record<PolicyName, object>;

const open = (name: string, dataDir: string, more: Partial<ConfigInput> = {}): Promise<Peer> =>
  Peer.open({
    name,
    dataDir,
    port: 0,
    cluster: 'golden',
    buckets: BUCKETS,
    log: { level: 'silent' },
    ...more,
  });

export const openSampleStore = (dataDir: string): Promise<Peer> =>
  open('one', dataDir, { advertise: OWN_URL, ifCopied: 'moved' });

/** What `readSampleData` must return. A store of format 8 has no record. */
export const SAMPLE_DATA = {
  lww: {
    bytes: '0001ff',
    copied: 0,
    first: 1,
    json: { city: 'Zürich', list: [1.5, null] },
    once: 'x',
    second: 2,
    tagged: 3,
  },
  fww: 'first',
  siblings: ['from one', 'from two'],
  counter: 5,
  set: ['a', 'c'],
  leader: 'Ada',
  record: { one: 2, two: 3 },
};

export async function readSampleData(peer: Peer): Promise<unknown> {
  const rows = await peer.bucket<unknown>('lww').entries().toArray();
  const siblings = await peer.bucket<string>('siblings').siblings('k');
  return {
    lww: Object.fromEntries(
      rows.map(({ key, value }) => [key, ArrayBuffer.isView(value) ? toHex(value as Uint8Array) : value]),
    ),
    fww: await peer.bucket('fww').get('k'),
    siblings: siblings.values.map(({ value }) => value).sort(),
    counter: await peer.bucket('counter').get('k'),
    set: await peer.bucket('set').smembers('k').toArray(),
    leader: await peer.bucket('leader').get('seat'),
    record: await peer.bucket('record').get('k'),
  };
}

/**
 * Creates the store with two real peers, and returns the first one, still open.
 * @param otherDir the data directory of the second peer
 */
export async function writeSampleStore(dataDir: string, otherDir: string): Promise<Peer> {
  const earlier = await openSampleStore(dataDir);
  await earlier.bucket('lww').set('copied', 0);
  await earlier.close();
  await compactStore(dataDir, newId);
  const one = await openSampleStore(dataDir);
  const two = await open('two', otherDir, { advertise: OTHER_URL });
  for (const { peer, by } of [
    { peer: one, by: 2 },
    { peer: two, by: 3 },
  ]) {
    await peer.bucket('siblings').set('k', `from ${peer.name}`);
    await peer.bucket('counter').incr('k', by);
    await peer.bucket('record').set('k', { [peer.name]: by, removed: true });
  }
  await two.bucket('fww').set('k', 'first');
  await two.bucket('lww').set('deleted', 1);
  await two.bucket('lww').delete('deleted');
  const lww = one.bucket<unknown>('lww');
  await lww.set('json', SAMPLE_DATA.lww.json);
  await lww.set('bytes', Uint8Array.of(0, 1, 255));
  await lww.setMany([
    ['first', 1],
    ['second', 2],
  ]);
  await lww.set('once', 'x', { idempotencyKey: 'request-1' });
  await lww.set('tagged', 3, { tags: ['t'], ttlMs: MAX_TTL_MS });
  await lww.touch('tagged', {});
  await one.set('online', true, { ephemeral: true });
  await one.bucket('set').sadd('k', ['a', 'b', 'c']);
  await one.bucket('set').srem('k', 'b');
  await eventually('the leader accepts a write', () => one.bucket('leader').set('seat', 'Ada'));
  await one.locks.request('report', { bucket: 'leader' }, () => undefined);
  await two.addPeer(`127.0.0.1:${one.port}`);
  await eventually('the peers are in sync', async () => {
    const { inSync, peers } = await one.status();
    if (!inSync || peers.length === 0) return false;
    const total = await one.bucket('counter').get('k');
    return total === SAMPLE_DATA.counter;
  });
  await one.bucket('record').patch('k', {}, { remove: ['removed'] });
  await one.bucket('record').set('deleted', {}, { tags: ['t'] });
  await one.bucket('record').invalidate({ tag: 't' });
  await one.whenReady();
  await two.close();
  await one.removePeer(two.id, { evict: true });
  return one;
}

/** Reads every record of a data directory, and verifies its checksums. */
export function readRecords(dataDir: string): { file: string; bytes: Buffer; record: LogRecord }[] {
  const files = readdirSync(dataDir).filter((name) => name.endsWith('.log'));
  return files.sort().flatMap((file) => {
    const all = readFileSync(join(dataDir, file));
    const reader = new RecordReader({ read: (_name, at, length) => all.subarray(at, at + length) }, file);
    return [...reader.all(all.length, 'values')].map(({ at, end, record }) => {
      if (!record) throw new Error(`${file} has no readable record at byte ${at}`);
      return { file, bytes: all.subarray(at, end), record };
    });
  });
}

/** Converts a write to plain JSON. */
export function describeEntry(entry: Entry): unknown {
  const { key, writerId, seq, value, meta, batch, check } = entry;
  const stamp = String(entry.stamp);
  const context = entry.context?.toText();
  return JSON.parse(JSON.stringify({ key, writerId, seq, stamp, value, context, meta, batch, check }));
}

export const describeRecords = (dataDir: string): unknown[] =>
  readRecords(dataDir).map(({ record }) => ({
    kind: record.kind,
    metadata: record.metadata,
    writes:
      record.kind === 'change' ? record.frames.flatMap(({ entries }) => entries.map(describeEntry)) : [],
  }));

/** The interfaces that the log stores as JSON, by source file. */
const STORED_TYPES = {
  'storage/metadata/metadata-records': [
    'Checkpoint',
    'ChangeMetadata',
    'EncodedBucket',
    'EncodedMember',
    'EncodedMerge',
    'EncodedRemovals',
    'EncodedVectorPatch',
    'VectorColumns',
  ],
  'replica/core/raft-hard-state': ['HardState', 'StoredRaftLog', 'RaftLogChange'],
  'replica/state/store-interface': ['StoredCopy', 'StoredWriterHistory'],
  'protocol/address-book': ['AddressRecord'],
  'protocol/generation': ['Generation'],
  'protocol/bootstrap-config': ['BootstrapConfig', 'Voter'],
  'model/entry-metadata': ['EntryMeta'],
};

/** Lists the declared fields of the stored types. It covers the rare fields that the sample store lacks. */
export function listStoredFields(): string[] {
  return Object.entries(STORED_TYPES).flatMap(([file, types]) => {
    const source = readFileSync(join(REPOSITORY, 'src', `${file}.ts`), 'utf8');
    return types.flatMap((type) => {
      const [body] = new RegExp(`^(?:export )?interface ${type} .*?^}`, 'ms').exec(source) ?? [];
      if (body === undefined) throw new Error(`src/${file}.ts does not declare ${type}`);
      const topLevelFields = [...body.matchAll(/^ {2}(?:readonly )?(\w+\??):/gm)];
      return topLevelFields.map(([, field]) => `${type}.${field}`).sort();
    });
  });
}
