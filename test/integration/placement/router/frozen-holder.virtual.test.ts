import { afterEach, expect, test } from '@jest/globals';
import { eventually } from '../../../tools/eventually.ts';
import { PeerFixture } from '../../../tools/peer-fixture.ts';
import { findFreePorts } from '../../../tools/ports.ts';
import { Cluster } from '../../../tools/test-peer.ts';
import { waitForHolders } from '../../../tools/wait-for-holders.ts';
import { useVirtualTime } from '../../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

const processes = new Cluster();
const fixture = new PeerFixture();
afterEach(() => fixture.close());
afterEach(() => processes.stop());

// An adapter repeats such a write at another holder. The original would overwrite the saves that followed.
test('a holder that resumes does not apply a write that the forwarding peer has given up', async () => {
  const cluster = 'frozen-holder';
  const [port = 0] = await findFreePorts(1);
  const holder = await processes.start('holder', { cluster, port, labels: { site: 'a' } });
  const origin = await fixture.open('origin', { cluster, peers: [holder.url] });
  await waitForHolders(origin, 'default', ['holder', 'origin']);
  await origin.createBucket('carts', { on: ['site=a'] });
  const carts = origin.bucket('carts');
  await carts.set('ada', 'before');
  process.kill(holder.pid as number, 'SIGSTOP');
  try {
    await expect(carts.set('ada', 'given up')).rejects.toMatchObject({ code: 'OUTCOME_UNKNOWN' });
  } finally {
    process.kill(holder.pid as number, 'SIGCONT');
  }
  await eventually('the holder serves again', () => carts.set('bob', 1).then(Boolean, () => false));
  expect(await carts.get('ada')).toBe('before');
}, 60_000);
