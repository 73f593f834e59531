import { expect, test } from '@jest/globals';
import { connect } from '../../../src/client/connect.ts';
import { eventually } from '../../tools/eventually.ts';
import { FakePeer } from '../../tools/fake-peer.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

/** Arithmetic and comparisons throw on this value. */
const NOT_A_NUMBER = { toString: 0 };

test.each([
  { peers: 7 },
  { peers: [null] },
  { leaders: { b: null } },
  { leaders: { b: { id: 'a', term: NOT_A_NUMBER } } },
  { reachable: NOT_A_NUMBER },
])('a report with %j fails its endpoint, not the process of the client', async (fields) => {
  const peer = new FakePeer();
  const db = await connect({ endpoints: [await peer.listen()] });
  try {
    peer.report = { ...peer.report, ...fields };
    const error = await eventually('the endpoint is down', async () => (await db.endpoints())[0]?.error);
    expect(error?.message).toContain('invalid report');
  } finally {
    await db.close();
    await peer.close();
  }
});
