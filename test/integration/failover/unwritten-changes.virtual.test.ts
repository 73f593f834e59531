/** A cluster client resumes its streams after a crash, so they must not report a write that the crash can undo. */
import { afterEach, beforeEach, describe, expect, jest, test } from '@jest/globals';
import { type ClusterDatabase, connect } from '../../../src/client/connect.ts';
import { type Peer, RumeurError } from '../../../src/index.ts';
import { LocalEngine } from '../../../src/runtime/local-engine.ts';
import { eventually } from '../../tools/eventually.ts';
import { PeerFixture } from '../../tools/peer-fixture.ts';
import { collect } from './helpers.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

const fixture = new PeerFixture();
let peer: Peer;
let db: ClusterDatabase;

beforeEach(async () => {
  peer = await fixture.openWith({ storage: 'memory' });
  db = await connect({ endpoints: [peer.url] });
});
afterEach(async () => {
  jest.restoreAllMocks();
  await db.close();
  await fixture.close();
});

describe.each(['watch', 'changes'] as const)('%s', (method) => {
  /** Waits until a stream has started. Returns a function that lists the values that it has reported for `city`. */
  async function follow(): Promise<() => unknown[]> {
    const { items } = collect<{ key?: string | undefined; value?: unknown }>(db[method]());
    await eventually('the stream has started', async () => {
      await peer.set('probe', crypto.randomUUID());
      return items.some(({ key }) => key === 'probe');
    });
    return () => items.filter(({ key }) => key === 'city').map(({ value }) => value);
  }

  test('reports a write only after it is in the log', async () => {
    const listValues = await follow();
    let finishWriting = (): void => undefined;
    const written = new Promise<void>((resolve) => (finishWriting = resolve));
    const whenWritten = jest.spyOn(LocalEngine.prototype, 'whenWritten').mockReturnValue(written);
    await peer.set('city', 'Lyon');
    await eventually('the stream has handled the write', () => {
      return whenWritten.mock.calls.length > 0 || listValues().length > 0;
    });
    // The reply arrives after any change that the peer has already sent.
    await db.get('city');
    expect(listValues()).toEqual([]);
    finishWriting();
    await eventually('the change arrives', () => listValues().includes('Lyon'));
  });

  test('resumes from its cursor if the log fails', async () => {
    const listValues = await follow();
    const failure = new RumeurError('DISK_FAILED', 'injected by the test');
    jest.spyOn(LocalEngine.prototype, 'whenWritten').mockRejectedValueOnce(failure);
    await peer.set('city', 'Lyon');
    await eventually('the change arrives', () => listValues().includes('Lyon'));
  });
});
