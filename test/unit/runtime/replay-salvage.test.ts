import { afterEach, describe, expect, test } from '@jest/globals';
import { nanoid } from 'nanoid';
import { DEFAULT_BUCKET, type LinkId, type PeerId, type PeerSessionId } from '../../../src/model/base/ids.ts';
import { sealEntry } from '../../../src/model/entry.ts';
import { createStamp } from '../../../src/model/timestamp.ts';
import { VersionVector } from '../../../src/model/vector/version-vector.ts';
import { encodeMessage } from '../../../src/protocol/codec.ts';
import { Frame } from '../../../src/protocol/frame/frame.ts';
import type { PeerMessage } from '../../../src/protocol/messages.ts';
import { Replica } from '../../../src/replica/replica.ts';
import { ReplicaLoop } from '../../../src/runtime/replica-loop.ts';
import { replaySalvage } from '../../../src/runtime/replay-salvage.ts';
import { openMemory } from '../../../src/storage/open-store.ts';
import { eventually } from '../../tools/eventually.ts';
import { StallableDisk } from '../../tools/stallable-disk.ts';
import { RawPeer } from '../../tools/raw-peer.ts';
import { REPLICA_SETTINGS } from './replica-settings.ts';

const LINK = 1 as LinkId;
const ignore = (): void => undefined;
const loops: ReplicaLoop[] = [];

/** Opens the store on this disk and starts a replica on it, like one run of a peer. */
async function startIncarnation(disk: StallableDisk) {
  const readable = await openMemory(nanoid, disk);
  const store = await readable.begin();
  const replica = new Replica(REPLICA_SETTINGS, store.initial, store.view, [1, 2, 3, 4]);
  const loop = new ReplicaLoop(replica, store, {
    durability: 'fsync',
    pendingWrites: 100,
    wallClock: Date.now,
    onChanges: ignore,
    onDelivery: ignore,
    onLog: ignore,
    onFailure(error) {
      throw error;
    },
  });
  loops.push(loop);
  const idle = { send: ignore, dial: ignore, close: ignore, pause: ignore, resume: ignore };
  loop.start({ ...idle, stop: () => Promise.resolve() });
  const readAll = (): Record<string, string> => {
    const entries = [...store.view.cells(DEFAULT_BUCKET, {})].flat();
    return Object.fromEntries(entries.map(({ key, value }) => [key, value ?? '-']));
  };
  const receive = (message: PeerMessage): void =>
    loop.received({ link: LINK, bytes: encodeMessage(message) });
  return { store, replica, loop, readAll, receive, replaySalvage: () => replaySalvage(store, loop) };
}

/** Writes three keys, and returns a copy of the files in which the second write is corrupt. */
async function createCorruptStore() {
  const disk = new StallableDisk();
  const former = await startIncarnation(disk);
  for (const key of ['a', 'b', 'c']) {
    await former.loop.write(DEFAULT_BUCKET, [{ key, value: `"old ${key}"` }]);
  }
  const writerId = former.store.initial.writerId;
  const copy = copyWithDamage(disk, 'old b');
  return { disk: copy, writerId };
}

/** Copies the files, and overwrites the first character of `text` in the copy. */
function copyWithDamage(disk: StallableDisk, text: string): StallableDisk {
  return disk.copy((_name, bytes) => {
    const file = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
    const at = file.indexOf(text);
    if (at >= 0) file.write('X', at);
  });
}

afterEach(async () => {
  for (const loop of loops.splice(0)) await loop.leave();
});

describe('replaySalvage', () => {
  test('restores the salvaged writes once on a peer without neighbours', async () => {
    const { disk, writerId } = await createCorruptStore();
    const next = await startIncarnation(disk);
    expect(next.readAll()).toEqual({});
    expect(await next.replaySalvage()).toEqual({ restored: 2, unreadable: 1 });
    expect(next.readAll()).toEqual({ a: '"old a"', c: '"old c"' });
    expect(next.replica.core.buckets.get(DEFAULT_BUCKET)?.vector.get(writerId)).toEqual([1, 1, 3, 3]);
    expect(await next.replaySalvage()).toBeUndefined();
    // The old segment must be deleted. Otherwise it would keep a copy of keys that may be deleted later.
    expect(disk.list()).not.toContain('1.log');
    await next.loop.leave();
    await next.store.close();
    const last = await startIncarnation(disk);
    expect(await last.replaySalvage()).toBeUndefined();
    expect(last.readAll()).toEqual({ a: '"old a"', c: '"old c"' });
  });

  test('restores whole batches, after the writes that overwrote parts of them', async () => {
    const disk = new StallableDisk();
    const { loop } = await startIncarnation(disk);
    await loop.write(DEFAULT_BUCKET, [{ key: 'lost', value: '"damage this"' }]);
    for (const name of ['a', 'b', 'c']) {
      const ops = Array.from({ length: 700 }, (_, i) => ({ key: `${i}${name}`, value: '1' }));
      await loop.write(DEFAULT_BUCKET, ops);
    }
    await loop.write(DEFAULT_BUCKET, [{ key: '0a', value: '2' }]);
    const { store } = await startIncarnation(copyWithDamage(disk, 'damage this'));
    const salvage = await store.salvage();
    const batches = [...(salvage?.listParts() ?? [])];
    // The overwrite and the batches c and b come first (1 + 700 + 700), and then the rest of batch a.
    expect(batches.map(({ entries }) => entries.length)).toEqual([1401, 699]);
    expect(batches[0]?.entries[0]).toMatchObject({ key: '0a', value: '2' });
  });

  test('does nothing if the store is intact', async () => {
    const disk = new StallableDisk();
    const former = await startIncarnation(disk);
    await former.loop.write(DEFAULT_BUCKET, [{ key: 'a', value: '1' }]);
    const next = await startIncarnation(disk.copy());
    expect(await next.replaySalvage()).toBeUndefined();
    expect(next.readAll()).toEqual({ a: '1' });
  });

  test('waits for a neighbour to send the writes that it has, instead of restoring them', async () => {
    const { disk, writerId } = await createCorruptStore();
    const next = await startIncarnation(disk);
    next.loop.enqueue({ kind: 'linkOpened', link: LINK, direction: 'in', remote: 'b' });
    next.receive({
      ...RawPeer.buildHello({ cluster: 'rumeur' }),
      peer: nanoid<PeerId>(),
      session: nanoid<PeerSessionId>(),
    });
    const covered = new VersionVector([[writerId, [1, 2]]]);
    next.receive({ type: 'vectors', reply: false, buckets: [[DEFAULT_BUCKET, covered]] });
    const link = () => next.replica.core.links.get(LINK);
    await eventually(
      'the vector of the neighbour has arrived',
      () => link()?.vectors.get(DEFAULT_BUCKET)?.size === 1,
    );
    let isDone = false;
    const done = next.replaySalvage().finally(() => {
      isDone = true;
    });
    const theirs = ['a', 'b'].map((key, i) => {
      const stamp = createStamp(Date.now(), i);
      return sealEntry({ writerId, seq: i + 1, stamp, key, value: '"theirs"' });
    });
    next.receive({ type: 'push', hops: 1, frame: Frame.of(DEFAULT_BUCKET, theirs.slice(0, 1)) });
    await eventually('the first write has arrived', () => 'a' in next.readAll());
    expect(isDone).toBe(false);
    next.receive({ type: 'push', hops: 1, frame: Frame.of(DEFAULT_BUCKET, theirs.slice(1)) });
    expect(await done).toEqual({ restored: 1, unreadable: 1 });
    expect(next.readAll()).toEqual({ a: '"theirs"', b: '"theirs"', c: '"old c"' });
  });
});
