import { expect, test } from '@jest/globals';
import { eventually } from '../../tools/eventually.ts';
import { startBank } from './remote-bank.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

test('a transaction across buckets commits over a round trip of 1 s', async () => {
  await using bank = await startBank(500);
  expect(await bank.commit('value')).toMatchObject({ ok: true });
}, 60_000);

test('a transaction commits although its values take 2 s to transfer', async () => {
  await using bank = await startBank(0);
  bank.proxy.bytesPerSecond = 250_000;
  expect(await bank.commit('x'.repeat(500_000))).toMatchObject({ ok: true });
});

test('a coordinator repeats a transaction that recovery has aborted during a delay', async () => {
  await using bank = await startBank(0);
  const countPending = async (): Promise<number> =>
    (await bank.leader.status()).buckets['eu']?.leadership?.transactions?.pending ?? 0;
  bank.proxy.hold('back');
  const committed = bank.commit('value');
  await eventually('the transaction is prepared', async () => (await countPending()) === 1);
  await eventually('recovery has aborted it', async () => (await countPending()) === 0);
  bank.proxy.heal();
  expect(await committed).toMatchObject({ ok: true });
  expect(await bank.leader.get('count', { bucket: 'eu' })).toBe(1);
});
