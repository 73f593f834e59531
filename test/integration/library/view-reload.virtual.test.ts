import { expect, test } from '@jest/globals';
import { connect } from '../../../src/client/connect.ts';
import { eventually } from '../../tools/eventually.ts';
import { PeerFixture } from '../../tools/peer-fixture.ts';
import { findFreePorts } from '../../tools/ports.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

test('a view reloads from a peer whose data was replaced', async () => {
  await using fixture = new PeerFixture();
  const [port = 0] = await findFreePorts(1);
  const peer = await fixture.openWith({ port, storage: 'memory' });
  await peer.set('old', 1);
  const db = fixture.track(await connect(peer.url, { onWarning: () => undefined }));
  const view = db.view();
  await view.ready;
  await peer.close();
  const replacement = await fixture.openWith({ port, storage: 'memory' });
  await replacement.set('new', 1);
  await eventually('the view has reloaded', () => view.get('new'), { withinMs: 60_000 });
  expect(view.getSnapshot()).toMatchObject({ status: 'live', error: undefined, entries: [{ key: 'new' }] });
}, 90_000);
