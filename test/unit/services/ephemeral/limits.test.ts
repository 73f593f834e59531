/** The limits on ephemeral keys and their hosts. They are too large to reach through sockets. */
import { expect, test } from '@jest/globals';
import { DEFAULT_BUCKET as bucket, type WriterId } from '../../../../src/model/base/ids.ts';
import { TableRegistry } from '../../../../src/model/base/table-registry.ts';
import { sealEntry } from '../../../../src/model/entry.ts';
import { EPHEMERAL_EXPIRY } from '../../../../src/model/ephemeral-keys.ts';
import { createStamp } from '../../../../src/model/timestamp.ts';
import type { ChangeList } from '../../../../src/replica/core/inputs-and-effects.ts';
import type { Engine } from '../../../../src/runtime/engine.ts';
import { EphemeralService } from '../../../../src/services/ephemeral/ephemeral-service.ts';
import { HostMonitor, MAX_HOSTS } from '../../../../src/services/ephemeral/host-monitor.ts';
import type { LocalOwner } from '../../../../src/services/ephemeral/local-owner.ts';
import type { TtlTracker } from '../../../../src/services/kv/ttl-tracker.ts';

const ignore = (): void => undefined;
const engine = {
  peerId: 'peer',
  now: () => 1,
  enqueue: ignore,
  write: () => Promise.resolve(),
} as unknown as Engine;

test('one token can use only half of the keys of a peer, however many connections it opens', async () => {
  const ttl = { addListener: ignore, setLoadListener: ignore } as unknown as TtlTracker;
  const service = new EphemeralService(engine, ttl, new TableRegistry(), Infinity);
  let seq = 0;
  const store = (key: string, owner: LocalOwner): Promise<void> => {
    const meta = { expiresAt: EPHEMERAL_EXPIRY, owner: owner.id };
    const entry = sealEntry({ key, writerId: 'w' as WriterId, seq, stamp: createStamp(1), value: '1', meta });
    service.onExpiringChanges({
      bucket,
      changes: [{ entry, cell: [entry], before: [] }],
    } as unknown as ChangeList);
    return Promise.resolve();
  };
  const nextKey = (): string => {
    seq++;
    return `key-${seq}`;
  };
  /** Returns whether the service accepted the write. */
  const write = (owner: LocalOwner, key = nextKey()): Promise<boolean> => {
    const writing = service.write(owner, { bucket, key, recreates: undefined }, () => store(key, owner));
    return writing.then(() => true).catch(() => false);
  };
  try {
    const flood = Array.from({ length: 30 }, () => service.openOwner('flood'));
    for (const owner of flood) {
      let hasRoom = true;
      while (hasRoom) hasRoom = await write(owner);
    }
    const keyCounts = flood.map(({ keys }) => keys.size).filter((count) => count > 0);
    expect(keyCounts).toEqual(Array(5).fill(10_000));

    // The token gets its share back when another writer replaces a key, and when a connection ends.
    const again = service.openOwner('flood');
    const other = service.openOwner('other');
    for (const key of ['key-1', 'key-2']) expect(await write(other, key)).toBe(true);
    expect(await write(again)).toBe(true);
    expect(await write(again)).toBe(false);
    service.closeOwner(flood[0] as LocalOwner);
    expect(await write(again)).toBe(true);
  } finally {
    service.onClose();
  }
});

test('a host with keys becomes live even if heartbeats have filled the table of hosts', () => {
  const monitor = new HostMonitor(engine, { hasKeys: () => true, onChange: ignore, onSilence: ignore });
  for (let i = 0; i <= MAX_HOSTS; i++) monitor.onHeartbeat(`host-${i}`);
  const isRecentWrite = true;
  monitor.track('writer', isRecentWrite);
  monitor.stop();
  expect(monitor.isLive(`host-${MAX_HOSTS}`)).toBe(false);
  expect(monitor.isLive('writer')).toBe(true);
});
