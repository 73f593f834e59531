import { afterEach, beforeEach, describe, expect, test } from '@jest/globals';
import { nanoid } from 'nanoid';
import type { WriterId } from '../../../src/model/base/ids.ts';
import type { Peer } from '../../../src/index.ts';
import { buildWrite, buildPush } from '../../tools/faulty-peer-fixture.ts';
import { RawPeer } from '../../tools/raw-peer.ts';
import { TEST_CLUSTER } from '../../tools/cluster-name.ts';
import { PeerFixture } from '../../tools/peer-fixture.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

const fixture = new PeerFixture();

describe('a faulty peer that links to an embedded peer', () => {
  let peer: Peer;
  let raw: RawPeer;
  beforeEach(async () => {
    peer = await fixture.openWith({ cluster: TEST_CLUSTER, storage: 'memory' });
    raw = await RawPeer.join(peer.url);
  });
  afterEach(async () => {
    raw.destroy();
    await fixture.close();
  });

  test('a damaged value closes the link, and watches keep working', async () => {
    const changes = peer.watch();
    const write = buildWrite(nanoid<WriterId>(), 1, 'key', { json: '"original"' });
    raw.send(buildPush([{ ...write, value: '"damaged"' }]));
    expect(await raw.waitFor('goodbye')).toMatchObject({ code: 'PROTOCOL_MISMATCH' });
    await raw.waitForClose();

    expect(await peer.get('key')).toBeUndefined();
    await peer.set('key', 'sound');
    expect(await changes.next()).toMatchObject({ value: { key: 'key', value: 'sound' } });
  });
});
