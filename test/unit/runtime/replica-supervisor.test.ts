import { afterEach, describe, expect, test } from '@jest/globals';
import { nanoid } from 'nanoid';
import { tmpdir } from 'node:os';
import { type ErrorCode, RumeurError } from '../../../src/model/base/errors.ts';
import { DEFAULT_BUCKET } from '../../../src/model/base/ids.ts';
import { parseConfig } from '../../../src/config/config.ts';
import type { LogEvent } from '../../../src/replica/core/inputs-and-effects.ts';
import { openInitialStore, type StoreOpener } from '../../../src/runtime/store-opener.ts';
import { ReplicaSupervisor } from '../../../src/runtime/replica-supervisor.ts';
import { LogStore } from '../../../src/storage/log-store.ts';
import { openMemory } from '../../../src/storage/open-store.ts';
import type { ReadableStore, Store } from '../../../src/storage/store-types.ts';
import { StandaloneHttpServer } from '../../../src/net/http/standalone-http-server.ts';
import { eventually } from '../../tools/eventually.ts';
import { StallableDisk } from '../../tools/stallable-disk.ts';

/** A writable store and its files. */
interface Handle {
  readonly files: StallableDisk;
  readonly store: Store;
  isClosed: boolean;
  /** Fails the store synchronously, as if the disk had just reported the error. */
  fail(error: RumeurError): void;
}

/** A disk with one store. When the store fails, unflushed data is lost, as in a crash. */
class FakeDisk implements StoreOpener {
  #durable = new StallableDisk();
  /** Every handle that was opened for writing. */
  readonly handles: Handle[] = [];
  readonly calls: string[] = [];
  beginError: RumeurError | undefined;
  openError: RumeurError | undefined;

  /** Makes the current files durable. */
  flush(): void {
    const present = this.handles.at(-1);
    if (present) this.#durable = present.files.copy();
  }

  readonly open = async (): Promise<ReadableStore> => {
    this.calls.push('open');
    if (this.openError) throw this.openError;
    const files = this.#durable.copy();
    const store = await openMemory(nanoid, files);
    return {
      view: store.view,
      stored: store.stored,
      sizes: () => undefined,
      begin: (onFailure) => {
        if (this.beginError) onFailure?.(this.beginError);
        return this.#begin(store, files);
      },
      close: () => {
        this.calls.push('close');
        return Promise.resolve();
      },
    };
  };

  async #begin(readable: ReadableStore, files: StallableDisk): Promise<Store> {
    this.calls.push('begin');
    if (this.beginError) throw this.beginError;
    const store = await readable.begin();
    if (!(store instanceof LogStore)) throw new Error('not a log');
    const handle = { files, store, isClosed: false, fail: (error: RumeurError) => store.fail(error) };
    this.handles.push(handle);
    const close = store.close.bind(store);
    store.close = () => {
      handle.isClosed = true;
      return close();
    };
    store.sizes = () => {
      expect(handle.isClosed).toBe(false);
      return undefined;
    };
    return store;
  }
}

const opened: ReplicaSupervisor[] = [];

async function start(disk: FakeDisk) {
  const logEvents: LogEvent[] = [];
  const losses: RumeurError[] = [];
  const http = new StandaloneHttpServer({ host: '127.0.0.1', allowedHosts: [], allowedOrigins: [] });
  const initial = await openInitialStore(disk, () => Promise.resolve());
  const supervisor = new ReplicaSupervisor(initial, {
    config: { ...parseConfig({ port: 0 }), dataDir: tmpdir() },
    ownAddress: { advertisedUrl: null },
    server: http,
    wallClock: Date.now,
    opener: disk,
    onChanges: () => undefined,
    onDelivery: () => undefined,
    onLog: (event) => void logEvents.push(event),
    onLoss: (error) => void losses.push(error),
  });
  opened.push(supervisor);
  return { supervisor, logEvents, losses };
}

const error = (code: ErrorCode): RumeurError => new RumeurError(code, 'no');
const write = async ({ incarnation }: Pick<ReplicaSupervisor, 'incarnation'>, key: string): Promise<void> => {
  await incarnation.loop?.write(DEFAULT_BUCKET, [{ key, value: '1' }]);
};
const listKeys = (supervisor: ReplicaSupervisor): string[] =>
  [...supervisor.incarnation.view.cells(DEFAULT_BUCKET, {})].flatMap(([entry]) => entry?.key ?? []);

afterEach(async () => {
  for (const supervisor of opened.splice(0)) {
    await supervisor.leave();
    await supervisor.stop();
    await supervisor.close();
  }
});

describe('a peer whose disk fails', () => {
  test('recovers the flushed data, keeping its peer id but with a new writer id and session', async () => {
    const disk = new FakeDisk();
    const { supervisor, logEvents, losses } = await start(disk);
    const former = supervisor.incarnation;
    await write(supervisor, 'durable');
    disk.flush();
    await write(supervisor, 'lost');
    const cause = error('DISK_FAILED');
    disk.handles[0]?.fail(cause);
    // The handle becomes unreadable and the failure is reported synchronously, within the same tick.
    expect(former.handle.closeReason).toEqual(cause);
    expect(supervisor.incarnation.failure).toEqual(cause);
    expect(supervisor.incarnation.loop).toBeUndefined();
    expect(losses).toEqual([cause]);
    expect(supervisor.disk.error).toEqual(cause);
    await expect(write({ incarnation: former }, 'late')).rejects.toBe(cause);

    await eventually('the store is writable again', () => supervisor.incarnation.loop !== undefined);
    expect(disk.handles[0]?.isClosed).toBe(true);
    expect(disk.calls).toEqual(['open', 'begin', 'open', 'begin']);
    expect(listKeys(supervisor)).toEqual(['durable']);
    expect(supervisor.disk.error).toBeUndefined();
    const { self, writerId } = supervisor.incarnation.replica.core;
    expect(self.peer).toBe(former.replica.peerId);
    expect(self.session).not.toBe(former.replica.core.self.session);
    expect(writerId).not.toBe(former.replica.core.writerId);
    await write(supervisor, 'new');
    expect(logEvents.map(({ event }) => event)).toEqual(['disk-failed', 'disk-resumed']);
  });

  test('is readable again after restarting with an empty store', async () => {
    const disk = new FakeDisk();
    const { supervisor } = await start(disk);
    await write(supervisor, 'lost');
    disk.handles[0]?.fail(error('DISK_FAILED'));
    await eventually('the store is writable again', () => supervisor.incarnation.loop !== undefined);
    expect(supervisor.incarnation.handle.closeReason).toBeUndefined();
    await write(supervisor, 'new');
    expect(listKeys(supervisor)).toEqual(['new']);
  });

  test('serves reads while the store is not writable', async () => {
    const disk = new FakeDisk();
    const { supervisor } = await start(disk);
    await write(supervisor, 'durable');
    disk.flush();
    disk.beginError = error('DISK_FAILED');
    disk.handles[0]?.fail(error('DISK_FAILED'));
    await eventually(
      'the store is opened a third time',
      () => disk.calls.join() === 'open,begin,open,begin,open',
    );
    await eventually('the store is readable', () => !supervisor.incarnation.handle.closeReason);
    expect(listKeys(supervisor)).toEqual(['durable']);
    expect(supervisor.incarnation.loop).toBeUndefined();
    expect(supervisor.incarnation.failure?.code).toBe('DISK_FAILED');
    expect(supervisor.incarnation.replica.core.buckets.get(DEFAULT_BUCKET)?.permanentKeys).toBe(1);
    await supervisor.leave();
    await supervisor.close();
    expect(disk.calls.at(-1)).toBe('close');
  });

  test('closes promptly while it waits for its disk', async () => {
    const disk = new FakeDisk();
    const { supervisor } = await start(disk);
    disk.openError = error('DISK_FAILED');
    disk.handles[0]?.fail(error('DISK_FAILED'));
    await eventually('a reopen has been attempted', () => disk.calls.length === 3);
    const before = performance.now();
    await supervisor.leave();
    await supervisor.close();
    expect(performance.now() - before).toBeLessThan(900);
    expect(supervisor.incarnation.handle.closeReason?.code).toBe('DISK_FAILED');
  });

  test('restarts the replica after an internal error, and logs it', async () => {
    const disk = new FakeDisk();
    const { supervisor, logEvents, losses } = await start(disk);
    await write(supervisor, 'durable');
    disk.flush();
    const cause = error('INTERNAL');
    supervisor.incarnation.loop?.fail(cause);
    const outage = { code: 'DISK_FAILED', details: { reason: 'restart' }, cause };
    expect(supervisor.incarnation.failure).toMatchObject(outage);
    expect(supervisor.disk.error).toEqual(cause);
    expect(losses).toMatchObject([outage]);
    await eventually('the store is writable again', () => supervisor.incarnation.loop !== undefined);
    await write(supervisor, 'new');
    expect(listKeys(supervisor)).toEqual(['durable', 'new']);
    expect(logEvents.map(({ event }) => event)).toEqual(['replica-crashed', 'replica-restarted']);
  });
});

describe('a peer that starts on an unwritable disk', () => {
  test('serves reads if a store exists', async () => {
    const disk = new FakeDisk();
    const { supervisor: former } = await start(disk);
    await write(former, 'durable');
    disk.flush();
    disk.beginError = error('DISK_FULL');
    const { supervisor, logEvents } = await start(disk);
    expect(listKeys(supervisor)).toEqual(['durable']);
    expect(supervisor.incarnation.failure?.code).toBe('DISK_FULL');
    expect(logEvents.map(({ event }) => event)).toEqual(['disk-full']);
    disk.beginError = undefined;
    await eventually('the store is writable', () => supervisor.incarnation.loop !== undefined);
  });

  test('fails to start if no store exists', async () => {
    const disk = new FakeDisk();
    disk.beginError = error('DISK_FULL');
    await expect(start(disk)).rejects.toMatchObject({ code: 'DISK_FULL' });
  });
});
