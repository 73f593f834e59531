import { expect } from '@jest/globals';
import { eventually } from '../../tools/eventually.ts';
import { isLong } from '../../tools/long.ts';
import { connect } from '../../tools/socket-client.ts';
import type { Cluster } from '../../tools/test-peer.ts';

export const SIGNALS: NodeJS.Signals[] = isLong
  ? ['SIGINT', 'SIGTERM', 'SIGHUP', 'SIGQUIT', 'SIGUSR2']
  : ['SIGHUP'];
const WRITES_IN_FLIGHT = 32;

/** Checks that the signal stops a busy peer cleanly. Returns how many milliseconds the peer took to exit. */
export async function stopUnderLoad(cluster: Cluster, signal: NodeJS.Signals): Promise<number> {
  const one = await cluster.start('one', { port: 0 });
  const two = await cluster.start('two', { port: 0, peers: [one.url] });
  await two.connected(1);
  // Keep two clients connected during the shutdown: a writer, and a watcher that uses HTTP polling.
  const writer = await connect(two.url);
  const poller = await connect(two.url, { transports: ['polling'] });
  await poller.emitWithAck('watch', {});
  const acknowledged: number[] = [];
  let sent = 0;
  const keepWriting = (): void => {
    const n = ++sent;
    writer.emit('set', `k${n}`, n, (ack: { ok: boolean }) => {
      if (ack.ok) acknowledged.push(n);
      if (writer.connected) keepWriting();
    });
  };
  for (let i = 0; i < WRITES_IN_FLIGHT; i++) keepWriting();
  await eventually('writes are in flight', () => acknowledged.length > 200);

  const began = performance.now();
  expect(await two.kill(signal)).toBe(0);
  const elapsedMs = performance.now() - began;
  await eventually('the other peer is notified', () => one.log.includes('LEAVING'));

  await two.start();
  for (const n of acknowledged) expect(await two.get(`k${n}`)).toBe(n);
  expect(two.log).not.toMatch(/not closed cleanly/);
  writer.disconnect();
  poller.disconnect();
  return elapsedMs;
}
