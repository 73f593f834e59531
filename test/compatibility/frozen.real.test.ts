/** The current build opens the samples that each release has written. */
import { afterEach, beforeEach, describe, expect, test } from '@jest/globals';
import { cpSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { eventually } from '../tools/eventually.ts';
import type { TestPeer } from '../tools/test-peer.ts';
import { findFreePorts } from '../tools/ports.ts';
import { CURRENT_BUILD } from './build.ts';
import type { FrozenContent } from './freeze-release.ts';
import { GOLDEN, locateFrozen, readJson, readReleases } from './golden-files.ts';
import { ADAPTER_FEATURES } from './sample/adapter-features.ts';
import {
  DEVICE_RANGE,
  DEVICE_VALUES,
  loadBrowserCopy,
  openDevice,
  PENDING_WRITES,
  waitForUpload,
} from './sample/browser-copy.ts';
import { configureLonePeer, expectFeatures, expectNoAlarm, startCurrent } from './sample/expectations.ts';
import type { Caller } from './sample/feature.ts';
import { LASTING_FEATURES } from './sample/peer-features.ts';
import { PATIENT, SampleCluster } from './sample/sample-cluster.ts';
import { createBuckets, omitVersions, readRows, waitForBuckets } from './sample/values.ts';

interface OldContent {
  readonly config: object;
  readonly buckets: string[];
  readonly values: Record<string, string>;
}

const TIMEOUT_MS = 120_000;
const MOVED = ['--if-copied', 'moved'];
const toValues = (entries: readonly { key: string; value: unknown }[]): Record<string, unknown> =>
  Object.fromEntries(entries.map(({ key, value }) => [key, value]));

let cluster: SampleCluster;
beforeEach(() => {
  cluster = new SampleCluster();
});
afterEach(() => cluster.stop());

describe.each(Object.keys(readReleases()))('release %s', (version) => {
  const folder = locateFrozen(version);
  const { peerId, credentials, rows, notes } = readJson(join(folder, 'content.json')) as FrozenContent;
  const backup = join(folder, 'sample.backup');

  const copyDirectory = ({ name, dataDir }: TestPeer): void =>
    cpSync(join(folder, name), dataDir, { recursive: true });

  async function openDirectory(): Promise<Caller> {
    const peer = await configureLonePeer(cluster, 'member');
    copyDirectory(peer);
    cluster.credentials = credentials;
    const caller = await startCurrent(cluster, peer, MOVED);
    await waitForBuckets([caller.db]);
    return caller;
  }

  test(
    'its data directory has every value and version, and the state of each feature and adapter',
    async () => {
      const caller = await openDirectory();
      expect(caller.peer.id).toBe(peerId);
      expect(await readRows(caller.db)).toEqual(rows);
      await expectFeatures([...LASTING_FEATURES, ...ADAPTER_FEATURES], caller, notes);
      expectNoAlarm([caller.peer]);
    },
    TIMEOUT_MS,
  );

  test(
    'its trust records still refuse the evicted peer',
    async () => {
      const { peer: member } = await openDirectory();
      const [port = 0] = await findFreePorts(1);
      const evicted = cluster.configureMember('evicted', { port });
      copyDirectory(evicted);
      await cluster.startWith(CURRENT_BUILD, evicted, MOVED);
      const { stderr } = await evicted.cli('addPeer', new URL(member.url).host);
      expect(stderr).toContain('the key was permanently evicted');
    },
    TIMEOUT_MS,
  );

  test(
    'its backup rebuilds the cluster, with the keys and tokens',
    async () => {
      cluster.credentials = credentials;
      const peer = await configureLonePeer(cluster, 'rebuilt');
      const caller = await startCurrent(cluster, peer, ['--restore-from', backup]);
      await waitForBuckets([caller.db]);
      expect(omitVersions(await readRows(caller.db))).toEqual(omitVersions(rows));
      await expectFeatures(ADAPTER_FEATURES, caller, notes);
    },
    TIMEOUT_MS,
  );

  test.each([
    ['backup', ['restore', backup, '--origin-lost']],
    ['export', ['import', join(folder, 'sample.ndjson')]],
  ])(
    'its %s loads into a new cluster',
    async (_format, command) => {
      const peer = await configureLonePeer(cluster, 'new');
      await cluster.startWith(CURRENT_BUILD, peer);
      await cluster.createCredentials(CURRENT_BUILD, peer);
      const db = await cluster.connect(CURRENT_BUILD, [peer]);
      await createBuckets([db]);
      await cluster.run(CURRENT_BUILD, peer, ...command);
      expect(omitVersions(await readRows(db))).toEqual(omitVersions(rows));
      await expectFeatures(ADAPTER_FEATURES, { build: CURRENT_BUILD, db, peer, cluster }, notes);
    },
    TIMEOUT_MS,
  );

  test(
    "a browser's copy opens without a network, and then uploads its pending writes",
    async () => {
      const caller = await openDirectory();
      await loadBrowserCopy(readFileSync(join(folder, 'browser-copy.v8')));
      const offline = await openDevice(caller, false);
      const { entries, pending, rejected } = offline.getSnapshot();
      await offline.close();
      expect(toValues(entries)).toEqual(DEVICE_VALUES);
      expect(pending).toBe(PENDING_WRITES);
      expect(rejected).toMatchObject([{ code: 'CONFLICT', changes: [{ value: 'from the device' }] }]);

      const online = await openDevice(caller, true);
      await waitForUpload(online).finally(() => online.close());
      const stored = await caller.db.entries(DEVICE_RANGE).toArray();
      expect(toValues(stored.filter(({ key }) => !key.includes('~receipt/')))).toEqual(DEVICE_VALUES);
    },
    TIMEOUT_MS,
  );
});

test(
  'a data directory of log format 6 moves over by the backup that its error asks for',
  async () => {
    const folder = join(GOLDEN, 'before-log-8');
    const [port = 0] = await findFreePorts(1);
    const { config, buckets, values } = readJson(join(folder, 'content.json')) as OldContent;
    const old = cluster.configure('old', { ...config, port, cluster: 'rumeur' });
    cpSync(join(folder, 'data'), old.dataDir, { recursive: true });
    await expect(old.start()).rejects.toThrow(/has format 6.*take a backup.*--restore-from/s);

    const moved = cluster.configure('moved', { ...config, port, cluster: 'rumeur' });
    await moved.start(['--restore-from', join(folder, 'sample.backup')]);
    const { connect } = await CURRENT_BUILD.load('client-node');
    await using db = await connect(moved.url);
    const found = await eventually('the buckets answer', () => readRows(db, buckets), PATIENT);
    expect(omitVersions(found)).toEqual(values);
  },
  TIMEOUT_MS,
);
