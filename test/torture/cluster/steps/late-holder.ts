/** On loopback, a write often overtakes the next read by itself. Latency shows whether a visible write waits. */
import assert from 'node:assert/strict';
import type { RunContext } from '../checkpoint.ts';
import { assertSoon } from '../promises/split.ts';
import { checkStalledReads } from '../promises/stalls.ts';
import { describeError } from '../recorder.ts';
import type { OperatedPeer } from '../testbed/operated-peer.ts';
import { STALLS } from '../testbed/stall-process.ts';
import { UNMODELLED_PREFIX } from '../work/workload.ts';
import type { EndFault } from './slow-faults.ts';

/** With this delay in each direction, a holder still keeps up. */
const DELAY_MS = 120;
const ROUNDS = 5;
const MAX_RESYNC_MS = 20_000;
const KEY = `${UNMODELLED_PREFIX}late`;
const VISIBLE = { bucket: 'default', acks: 'visible' };

/**
 * A holder lets visible writes wait in vain, first in each kind of stall and then because of its links. Later
 * writes must wait for it again.
 */
export async function beginLateHolder({ deployment, application, choose }: RunContext): Promise<EndFault> {
  const [holder, writer] = choose.shuffle(deployment.peers) as [OperatedPeer, OperatedPeer];
  for (const stallName of STALLS) {
    await checkStalledReads(deployment, holder, stallName, holder.stall(stallName));
  }
  const proxies = deployment.network.listPeerCrossings([holder.host]);
  for (const proxy of proxies) proxy.hold('both');
  await writer.admin.set(KEY, 'late', VISIBLE);
  for (const proxy of proxies) {
    proxy.delayMs = DELAY_MS;
    proxy.heal();
  }
  let writes = 0;
  async function writeAndRead(): Promise<void> {
    for (let round = 0; round < ROUNDS; round++) {
      writes++;
      await writer.admin.set(KEY, String(writes), VISIBLE);
      assert.equal(await holder.admin.get(KEY, { bucket: 'default' }), String(writes));
    }
  }
  return async () => {
    // On a busy machine, a read would be slower than the link.
    await application.pause();
    try {
      await assertSoon(writeAndRead, undefined, MAX_RESYNC_MS);
    } catch (error) {
      deployment.recorder.fail(
        `invisible write: at ${holder.name}, which keeps up again: ${describeError(error)}`,
      );
    }
    for (const proxy of proxies) proxy.delayMs = 0;
  };
}
