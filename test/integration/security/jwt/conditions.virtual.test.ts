import { expect, test } from '@jest/globals';
import { connect } from '../../../../src/client/connect.ts';
import type { RumeurError } from '../../../../src/index.ts';
import { useVirtualTime } from '../../../tools/virtual/use-virtual-time.ts';
import { waitUntilLinked } from '../../../tools/wait-until-linked.ts';
import { JwtPeers, signer } from './jwt-peers.ts';

useVirtualTime();

const toOutcome = (call: Promise<unknown>): Promise<string> =>
  call.then(
    () => 'ok',
    (error: unknown) => (error as RumeurError).code,
  );

test('the grants and the cap of a JWT hold for conditional writes, whichever peer decides', async () => {
  await using peers = new JwtPeers();
  const config = { limits: { subject: { storedKeys: 3 } } };
  const first = await peers.open('a', config);
  const second = await peers.openInvited('b', first, config);
  await waitUntilLinked(first, second);
  for (const { name, url } of [first, second]) {
    const user = peers.track(await connect(url, { token: signer.sign(name) }));
    const create = (key: string): Promise<string> => toOutcome(user.set(key, 1, { ifVersion: null }));
    expect(await create('users/other/0')).toBe('FORBIDDEN');
    const outcomes = await Promise.all([0, 1, 2, 3, 4].map((i) => create(`users/${name}/${i}`)));
    expect(outcomes).toEqual(['ok', 'ok', 'ok', 'LIMIT_REACHED', 'LIMIT_REACHED']);
    expect(await create(`users/${name}/0`)).toBe('PRECONDITION_FAILED');
  }
});
