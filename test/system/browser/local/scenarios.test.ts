/** The promises of `rumeur/local`, in a real browser. The tests share the peers, and each has a user of its own. */
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, jest, test } from '@jest/globals';
import { randomBytes, randomUUID } from 'node:crypto';
import { join } from 'node:path';
import type { Json } from '../../../../src/client/connect.ts';
import { MAX_KEY_BYTES } from '../../../../src/model/base/ids.ts';
import { eventually } from '../../../tools/eventually.ts';
import type { Device, Tab } from './device.ts';
import { OfflineFixture } from './offline-fixture.ts';
import { LEADER_BUCKET, LWW_BUCKET } from './secure-cluster.ts';

type Values = Record<string, Json>;

const MAX_USER_KEYS = 300;
const IN_BUCKET = { bucket: LEADER_BUCKET };
const fixture = new OfflineFixture();
const { cluster, site } = fixture;
let user: string;
let device: Device;

jest.setTimeout(180_000);
beforeAll(() => fixture.open({ config: { limits: { subject: { storedKeys: MAX_USER_KEYS } } } }));
afterAll(() => fixture.close());

beforeEach(async () => {
  await cluster.heal();
  user = randomUUID();
  device = await fixture.addDevice(user);
});

afterEach(async () => {
  expect(await fixture.closeDevices()).toEqual([]);
});

const read = (key: string): Promise<unknown> =>
  cluster.admin.get(`${user}/${key}`, { ...IN_BUCKET, consistency: 'linearizable' });

const buildValues = (count: number): Values =>
  Object.fromEntries(Array.from({ length: count }, (_, i) => [`key${i}`, i]));

async function writeAtBackend(values: Values): Promise<void> {
  const entries = Object.entries(values).map(([key, value]) => [`${user}/${key}`, value] as const);
  await cluster.admin.setMany(entries, IN_BUCKET);
}

async function openSyncedTab(on = device): Promise<Tab> {
  const tab = await on.openTab();
  await tab.waitUntilSynced();
  return tab;
}

/** Waits until the tabs have nothing pending, and until they and all peers have exactly these values. */
async function expectEverywhere(tabs: readonly Tab[], values: Values): Promise<void> {
  for (const tab of tabs) await tab.waitUntilSynced();
  await eventually('the values are everywhere', async () => {
    for (const peer of cluster.peers) expect(await peer.readValues(user, LEADER_BUCKET)).toEqual(values);
    for (const tab of tabs) expect((await tab.getState()).values).toEqual(values);
    return true;
  });
}

async function expectRejected(tab: Tab, rejected: { code: string; key: string }[]): Promise<void> {
  expect((await tab.getState()).rejected).toMatchObject(rejected);
}

/** The peers apply a write of this key, but the device goes offline before it learns that. */
async function loseReply(on: Device, key: string, write: () => Promise<unknown>): Promise<void> {
  const before = JSON.stringify(await read(key));
  on.holdReplies();
  await write();
  await eventually('the peers have the write', async () => JSON.stringify(await read(key)) !== before);
  on.goOffline();
}

describe('an outage', () => {
  test('a device that has never been online keeps its writes across a reload, in order', async () => {
    device.goOffline();
    const tab = await device.openTab();
    for (const title of ['one', 'two', 'three']) await tab.call('set', 'todo', { title });
    await tab.reload();
    const state = await tab.waitForError('PEER_UNREACHABLE');
    expect(state).toMatchObject({ status: 'loading', pending: 3, values: { todo: { title: 'three' } } });
    device.goOnline();
    await expectEverywhere([tab], { todo: { title: 'three' } });
    await expectRejected(tab, []);
  });

  test('an expired token, a logout and a wrong login pause the upload, and reject nothing', async () => {
    device.login.ttlMs = 2000;
    const tab = await openSyncedTab();
    const expiry = Date.now() + device.login.ttlMs;
    device.goOffline();
    await tab.call('set', 'todo', 1);
    await eventually('the token has expired', () => Date.now() > expiry);
    device.login.subject = undefined;
    device.login.ttlMs = 600_000;
    device.goOnline();
    await tab.waitForError('UNAUTHENTICATED');
    await tab.reload();
    await tab.waitForError('UNAUTHENTICATED');
    device.login.subject = 'mallory';
    expect(await tab.waitForError('FORBIDDEN')).toMatchObject({ pending: 1, rejected: [] });
    expect(await read('todo')).toBeUndefined();
    device.login.subject = user;
    await expectEverywhere([tab], { todo: 1 });
  });

  test('a device whose only endpoint is a follower settles a lost reply', async () => {
    await writeAtBackend({ todo: { count: 0 } });
    const tab = await device.openTab({ endpoints: [device.getEndpoint(await cluster.findPeer('follower'))] });
    await tab.waitUntilSynced();
    await loseReply(device, 'todo', () => tab.call('increment', 'todo', 1));
    await tab.call('increment', 'todo', 10);
    device.goOnline();
    await expectEverywhere([tab], { todo: { count: 11 } });
    await expectRejected(tab, []);
  });

  test('a write waits while all peers are killed', async () => {
    const tab = await device.openTab();
    await tab.call('set', 'before', 1);
    await tab.waitUntilSynced();
    await cluster.killAll();
    await tab.call('set', 'during', 2);
    expect(await tab.waitForError('PEER_UNREACHABLE')).toMatchObject({ status: 'stale', pending: 1 });
    await cluster.heal();
    await expectEverywhere([tab], { before: 1, during: 2 });
  });

  test('an expired cursor causes a download that keeps the screen and the queue', async () => {
    await writeAtBackend({ kept: { count: 0 }, removed: 1 });
    const tab = await openSyncedTab();
    await loseReply(device, 'kept', () => tab.call('increment', 'kept', 1));
    await tab.call('set', 'mine', 1);
    await cluster.admin.delete(`${user}/removed`, IN_BUCKET);
    await writeAtBackend({ theirs: 1 });
    await cluster.expireCursors();
    await tab.call('recordScreens');
    device.goOnline();
    await expectEverywhere([tab], { kept: { count: 1 }, mine: 1, theirs: 1 });
    const screens = new Set((await tab.call('getScreens')).map((keys) => keys.join(' ')));
    screens.delete('kept mine removed');
    expect([...screens]).toEqual(['kept mine theirs']);
  });
});

describe('two devices', () => {
  let offlineTab: Tab;
  let onlineTab: Tab;

  beforeEach(async () => {
    await writeAtBackend({ todo: { title: 'milk', count: 0 } });
    offlineTab = await openSyncedTab();
    onlineTab = await openSyncedTab(await fixture.addDevice(user));
  });

  /** Uploads the writes of the offline device after those of the other one. */
  async function expectAfterReconnect(values: Values, rejectedKeys: string[]): Promise<void> {
    await onlineTab.waitUntilSynced();
    device.goOnline();
    await expectEverywhere([offlineTab, onlineTab], values);
    await expectRejected(
      offlineTab,
      rejectedKeys.map((key) => ({ code: 'CONFLICT', key })),
    );
    await expectRejected(onlineTab, []);
  }

  test('edits of different fields merge', async () => {
    device.goOffline();
    await offlineTab.call('edit', 'todo', { isDone: true });
    await onlineTab.call('edit', 'todo', { title: 'oat milk' });
    await expectAfterReconnect({ todo: { title: 'oat milk', count: 0, isDone: true } }, []);
  });

  test('the later edit of the same field is rejected, and its author can insist', async () => {
    device.goOffline();
    await offlineTab.call('edit', 'todo', { title: 'soy milk' });
    await onlineTab.call('edit', 'todo', { title: 'oat milk' });
    await expectAfterReconnect({ todo: { title: 'oat milk', count: 0 } }, ['todo']);
    await offlineTab.call('edit', 'todo', { title: 'soy milk' });
    await expectEverywhere([offlineTab, onlineTab], { todo: { title: 'soy milk', count: 0 } });
  });

  test('an edit does not bring back a deleted key', async () => {
    device.goOffline();
    await offlineTab.call('edit', 'todo', { title: 'soy milk' });
    await onlineTab.call('delete', 'todo');
    await expectAfterReconnect({}, ['todo']);
  });

  test('a delete does not remove an unseen edit', async () => {
    device.goOffline();
    await offlineTab.call('delete', 'todo');
    await onlineTab.call('edit', 'todo', { title: 'oat milk' });
    await expectAfterReconnect({ todo: { title: 'oat milk', count: 0 } }, ['todo']);
  });

  test('a lost reply does not bring back a key that the other device has deleted', async () => {
    await loseReply(device, 'new', () => offlineTab.call('set', 'new', 1));
    await onlineTab.waitUntil('the other device has the key', ({ values }) => 'new' in values);
    await onlineTab.call('delete', 'new');
    await expectAfterReconnect({ todo: { title: 'milk', count: 0 } }, []);
  });

  test('an increment with a lost reply counts once', async () => {
    await loseReply(device, 'todo', () => offlineTab.call('increment', 'todo', 1));
    await onlineTab.call('increment', 'todo', 10);
    await expectAfterReconnect({ todo: { title: 'milk', count: 11 } }, []);
  });
});

describe('a queue that meets a limit', () => {
  test('a refused write is rejected alone, and stays until it is dismissed', async () => {
    const longKey = 'k'.repeat(MAX_KEY_BYTES + 1);
    const tab = await openSyncedTab();
    device.goOffline();
    await tab.call('set', 'a', 1);
    await tab.call('set', longKey, 1);
    await tab.call('set', 'b', 1);
    await tab.call('batch', buildValues(MAX_USER_KEYS + 1));
    await tab.call('batch', buildValues(1000));
    await tab.call('set', 'c', 1);
    device.goOnline();
    await expectEverywhere([tab], { a: 1, b: 1, c: 1 });
    await tab.reload();
    await expectRejected(tab, [
      { code: 'KEY_INVALID', key: longKey },
      { code: 'LIMIT_REACHED', key: 'key0' },
      { code: 'TOO_LARGE', key: 'key0' },
    ]);
    for (const { id } of (await tab.getState()).rejected) await tab.call('dismiss', id);
    await tab.reload();
    await expectRejected(tab, []);
  });

  test('a new device of a user at the cap can delete keys', async () => {
    const values = buildValues(MAX_USER_KEYS);
    await writeAtBackend(values);
    const tab = await openSyncedTab();
    await tab.call('delete', 'key0');
    await tab.call('delete', 'key1');
    await expectEverywhere([tab], Object.fromEntries(Object.entries(values).slice(2)));
    await expectRejected(tab, []);
  });

  test('the status names a key that others rewrite faster than the device can upload', async () => {
    const key = `${user}/hot`;
    await writeAtBackend({ hot: { tick: 0 } });
    const tab = await openSyncedTab();
    for (const proxy of device.proxies) proxy.delayMs = 300;
    let tick = 0;
    const stop = new AbortController();
    const rewriting = (async () => {
      while (!stop.signal.aborted) {
        tick++;
        await writeAtBackend({ hot: { tick } });
      }
    })();
    await tab.call('edit', 'hot', { title: 'mine' });
    await tab.call('set', 'other', 1);
    const state = await tab.waitForError('PRECONDITION_FAILED').finally(() => stop.abort());
    await rewriting;
    expect(state).toMatchObject({ pending: 2, error: { details: { key } } });
    await expectEverywhere([tab], { hot: { tick, title: 'mine' }, other: 1 });
    await tab.waitUntil('the error is gone', ({ error }) => error === undefined);
  });
});

describe('tabs and storage', () => {
  test('another tab uploads the writes of a killed one, once', async () => {
    await writeAtBackend({ todo: { count: 0 } });
    const survivor = await openSyncedTab();
    const victim = await openSyncedTab();
    await loseReply(device, 'todo', () => victim.call('increment', 'todo', 1));
    await victim.call('set', 'unsent', 1);
    await victim.crash();
    await survivor.call('increment', 'todo', 10);
    device.goOnline();
    await expectEverywhere([survivor], { todo: { count: 11 }, unsent: 1 });
  });

  test('two tabs share their offline writes', async () => {
    const first = await openSyncedTab();
    const second = await openSyncedTab();
    device.goOffline();
    await first.call('set', 'first', 1);
    await second.call('set', 'second', 2);
    for (const tab of [first, second]) await tab.waitUntil('it has both', ({ pending }) => pending === 2);
    await second.page.close();
    device.goOnline();
    await expectEverywhere([first], { first: 1, second: 2 });
  });

  test('the tab that is shown takes over from a frozen one', async () => {
    const shown = await openSyncedTab();
    const frozen = await openSyncedTab();
    const session = await frozen.page.context().newCDPSession(frozen.page);
    await session.send('Debugger.enable');
    const paused = new Promise((resolve) => session.once('Debugger.paused', resolve));
    const resumed = frozen.page.evaluate('debugger');
    await paused;
    await shown.call('set', 'first', 1);
    await shown.call('show');
    await expectEverywhere([shown], { first: 1 });
    await session.send('Debugger.resume');
    await resumed;
    await frozen.call('set', 'second', 2);
    await expectEverywhere([shown, frozen], { first: 1, second: 2 });
  });

  test('the tabs download everything again after an eviction', async () => {
    await writeAtBackend({ before: 1 });
    const first = await openSyncedTab();
    const second = await openSyncedTab();
    const session = await first.page.context().newCDPSession(first.page);
    await session.send('Storage.clearDataForOrigin', { origin: site.origin, storageTypes: 'indexeddb' });
    await first.call('set', 'after', 2);
    await expectEverywhere([first, second], { before: 1, after: 2 });
  });

  test('an eviction in the middle of a burst fails no write', async () => {
    await writeAtBackend({ before: 1 });
    const first = await openSyncedTab();
    const second = await openSyncedTab();
    const session = await first.page.context().newCDPSession(first.page);
    const burst = first.call('setEach', buildValues(200));
    await first.waitUntil('the burst has begun', ({ values }) => 'key0' in values);
    await session.send('Storage.clearDataForOrigin', { origin: site.origin, storageTypes: 'indexeddb' });
    await burst;
    await first.call('set', 'after', 2);
    await first.waitUntilSynced();
    // The eviction has lost the writes that were saved and still pending.
    const { values } = await first.getState();
    expect(values).toMatchObject({ before: 1, after: 2 });
    await expectEverywhere([first, second], values);
  });

  test('a sign-out erases the data in all tabs', async () => {
    await writeAtBackend({ todo: 1 });
    const first = await openSyncedTab();
    const second = await openSyncedTab();
    await first.call('erase');
    await second.waitUntil('the other tab is empty', ({ values }) => !('todo' in values));
    expect((await second.getState()).status).toBe('closed');
    await eventually('the database is gone', async () => (await first.call('listDatabases')).length === 0);
    expect(await read('todo')).toBe(1);
  });

  test('saved writes survive a killed browser, and a write to a full disk disappears', async () => {
    const values = buildValues(20);
    const profile = await fixture.launchProfile(user);
    const killed = await fixture.addDevice(user, profile);
    const before = await openSyncedTab(killed);
    killed.goOffline();
    const browserSession = await profile.browser()?.newBrowserCDPSession();
    const { processInfo = [] } = (await browserSession?.send('SystemInfo.getProcessInfo')) ?? {};
    const closed = new Promise((resolve) => profile.once('close', resolve));
    for (const [key, value] of Object.entries(values)) await before.call('set', key, value);
    // The browser's own process has the storage, and the others end with it.
    for (const { id } of processInfo.filter(({ type }) => type === 'browser')) process.kill(id, 'SIGKILL');
    await closed;

    const restarted = await fixture.addDevice(user, await fixture.launchProfile(user));
    restarted.goOffline();
    const tab = await restarted.loadTab();
    const session = await tab.page.context().newCDPSession(tab.page);
    await session.send('Storage.overrideQuotaForOrigin', { origin: site.origin, quotaSize: 1 });
    await tab.open();
    const write = tab.call('set', 'large', randomBytes(200_000).toString('base64'));
    await expect(write).rejects.toMatchObject({ code: 'DISK_FULL', name: 'QuotaExceededError' });
    expect((await tab.getState()).values).toEqual(values);
    await session.send('Storage.overrideQuotaForOrigin', { origin: site.origin });
    restarted.goOnline();
    await expectEverywhere([tab], values);
  });
});

describe('bad input leaves the queue intact', () => {
  let tab: Tab;

  beforeEach(async () => {
    await writeAtBackend({ todo: { count: 0 } });
    tab = await openSyncedTab();
    device.goOffline();
    await tab.call('increment', 'todo', 1);
  });

  test('an lww bucket', async () => {
    await tab.reload({ bucket: LWW_BUCKET });
    await tab.call('set', 'todo', 1);
    device.goOnline();
    const { error, pending } = await tab.waitForError('UNSUPPORTED_BY_POLICY');
    expect(error?.hint).toContain(`"buckets": { "${LWW_BUCKET}": { "policy": "leader"`);
    expect(pending).toBe(1);
    expect(await cluster.peers[0].readValues(user, LWW_BUCKET)).toEqual({});
  });

  test('a value that is not JSON', async () => {
    for (const kind of ['undefined', 'nan', 'bigint', 'function', 'map', 'circular'] as const) {
      await expect(tab.call('setNotJson', kind)).rejects.toMatchObject({ code: 'VALUE_INVALID' });
    }
    expect((await tab.getState()).pending).toBe(1);
    device.goOnline();
    await expectEverywhere([tab], { todo: { count: 1 } });
  });

  test('a resolve that throws', async () => {
    await writeAtBackend({ todo: { count: 10 } });
    await tab.reload({ isResolveBroken: true });
    device.goOnline();
    const state = await tab.waitForError('ARGUMENT_INVALID');
    expect(state.error?.message).toContain(`"${user}/todo": Error: a bug in the application`);
    expect(state).toMatchObject({ pending: 1, rejected: [] });
    await tab.reload();
    await expectEverywhere([tab], { todo: { count: 11 } });
  });

  test('a stored format of a newer version', async () => {
    const refusal = { code: 'INVALID_STATE', message: expect.stringContaining('newer version') };
    await tab.call('raiseFormat');
    await expect(tab.call('set', 'other', 1)).rejects.toMatchObject(refusal);
    await expect(tab.reload()).rejects.toMatchObject(refusal);
    expect(await tab.call('raiseFormat')).toBe(1);
  });

  test('a browser without IndexedDB', async () => {
    const refusal = { code: 'INVALID_STATE', message: expect.stringContaining('IndexedDB') };
    await tab.page.reload();
    await tab.call('removeIndexedDb');
    await expect(tab.open()).rejects.toMatchObject(refusal);
    device.goOnline();
    await tab.reload();
    await expectEverywhere([tab], { todo: { count: 1 } });
  });
});

describe('a partition between the peers', () => {
  test.each(['follower', 'leader'] as const)(
    'at a %s that is cut off, a device says why it waits, and one with other endpoints moves on',
    async (role) => {
      await writeAtBackend({ todo: { count: 0 } });
      const minority = await cluster.findPeer(role);
      const mobile = await fixture.addDevice(user);
      mobile.reachOnly([minority]);
      const mobileTab = await openSyncedTab(mobile);
      mobile.goOnline();
      const stuckTab = await device.openTab({ endpoints: [device.getEndpoint(minority)] });
      await stuckTab.waitUntilSynced();

      minority.isolate();
      await stuckTab.call('increment', 'todo', 1);
      await mobileTab.call('increment', 'todo', 10);
      const state = await stuckTab.waitUntil('the tab reports an error', ({ error }) => error !== undefined);
      expect(state).toMatchObject({ pending: 1, rejected: [], values: { todo: { count: 1 } } });
      expect(state.error?.code).toMatch(/^(NO_QUORUM|NOT_LEADER|OUTCOME_UNKNOWN|TIMEOUT)$/);
      expect((await mobileTab.waitUntilSynced()).values).toEqual({ todo: { count: 10 } });

      await cluster.heal();
      await expectEverywhere([stuckTab, mobileTab], { todo: { count: 11 } });
    },
  );
});

describe('devices follow the restored data, and each pending write applies once', () => {
  const replace = (backup: string): Promise<void> =>
    cluster.runCommand('restore', backup, '--bucket', LEADER_BUCKET, '--prefix', user, '--mode', 'replace');

  test.each([
    ['restore --mode replace', replace, []],
    ['a rebuild of the cluster', (backup: string) => cluster.rebuild(backup), [{ code: 'LOST', key: 'new' }]],
  ])('after %s', async (_name, restore, lost) => {
    const backup = join(cluster.folder, `${user}.backup`);
    await writeAtBackend({ todo: { count: 0 }, old: 1 });
    const other = await fixture.addDevice(user);
    const tab = await openSyncedTab();
    const otherTab = await openSyncedTab(other);
    const connectedTab = await openSyncedTab(await fixture.addDevice(user));
    // The backup has this write, so the device must not repeat it.
    await loseReply(device, 'todo', () => tab.call('increment', 'todo', 1));
    await tab.call('increment', 'todo', 10);
    await cluster.runCommand('backup', 'create', backup);
    // The restore undoes this confirmed write.
    await otherTab.call('batch', { old: null, new: 1 });
    await otherTab.waitUntilSynced();
    // It also undoes this one, which is still pending, so the device must repeat it.
    await loseReply(other, 'todo', () => otherTab.call('increment', 'todo', 100));
    await connectedTab.waitUntil('it has the newer data', ({ values }) => 'new' in values);

    await restore(backup);
    // A later write of the first device would make the other one report its own value of that key as lost.
    other.goOnline();
    await otherTab.waitUntil('it has the restored data', ({ values }) => 'old' in values);
    device.goOnline();
    await connectedTab.waitUntil('it has the restored data', ({ values }) => 'old' in values);
    await expectEverywhere([tab, otherTab, connectedTab], { todo: { count: 111 }, old: 1 });
    await expectRejected(tab, []);
    await expectRejected(otherTab, lost);
  });
});
