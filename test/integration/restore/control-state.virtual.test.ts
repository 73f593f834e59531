import { afterEach, expect, test } from '@jest/globals';
import { toRequestKey } from '../../../src/connectors/state-bucket.ts';
import { buildFastDefaults, PeerFixture } from '../../tools/peer-fixture.ts';
import { cli } from '../../tools/test-peer.ts';
import { PATIENT, restore, runRestore, saveBackup } from './fixture.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

const cluster = new PeerFixture(buildFastDefaults());
afterEach(() => cluster.close());

test('neither a restore nor an export carries the state of connectors', async () => {
  const peer = await cluster.open('solo');
  await peer.createBucket('connectors', { policy: 'leader', voters: 1 });
  const state = peer.bucket('connectors');
  await state.set(toRequestKey('old', 'pause'), true);
  await peer.set('user:1', 'Ada');
  const file = await saveBackup(peer, cluster.folder);
  await state.delete(toRequestKey('old', 'pause'));
  await state.set(toRequestKey('new', 'pause'), true);
  await peer.delete('user:1');

  expect(await restore(peer, file, '--mode', 'replace')).toMatchObject({ created: 1, deleted: 0 });
  const refused = await runRestore(peer, file, '--bucket', 'connectors');
  expect(refused.stderr).toMatch(/cannot restore 'connectors'.*ARGUMENT_INVALID/);
  expect(await state.keys().toArray()).toEqual([toRequestKey('new', 'pause')]);
  const exported = await cli(['--url', peer.url, 'export', '-', ...PATIENT]);
  expect(exported.stdout).toContain('Ada');
  expect(exported.stdout).not.toContain('connectors');
}, 90_000);
