/** On Windows, SIGTERM ends a process at once, so a peer cannot rely on the flush of a clean shutdown. */
import { expect, test } from '@jest/globals';
import { DiskFileSystem } from '../../../src/storage/log/disk-file-system.ts';
import { Replay } from '../../../src/storage/log/replay.ts';
import { runCooperatively } from '../../../src/storage/run-cooperatively.ts';
import { PeerFixture } from '../../tools/peer-fixture.ts';

test('addPeer and removePeer return only when their change is in the log', async () => {
  await using fixture = new PeerFixture();
  const peer = await fixture.openWith({ dataDir: fixture.folder });
  const disk = fixture.track(new DiskFileSystem(fixture.folder));
  const readAddresses = async (): Promise<readonly object[]> => {
    const { state } = await runCooperatively(new Replay(disk).run());
    return state.addresses;
  };
  const url = 'http://127.0.0.1:1';
  await peer.addPeer(url);
  expect(await readAddresses()).toMatchObject([{ url }]);
  await peer.removePeer(url);
  expect(await readAddresses()).toMatchObject([{ url, removed: true }]);
});
