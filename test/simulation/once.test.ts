import { expect, test } from '@jest/globals';
import type { BucketName } from '../../src/data/base/ids.js';
import { counterValue } from '../../src/data/policies/counter.js';
import type { SimPeer } from '../../simulator/sim-peer.js';
import { urlOf, World } from '../../simulator/world.js';

const VISITS = 'visits' as BucketName;

test('a write that is to be made once is, wherever its peer crashes, and whoever has heard of it', () => {
  for (let crashAfter = 0; crashAfter <= 100; crashAfter += 4) {
    const world = new World(crashAfter, { policies: { [VISITS]: 'counter' } });
    const [one, other] = [world.addPeer({ flushMs: [40, 80] }), world.addPeer({ peers: [urlOf(0)] })] as [
      SimPeer,
      SimPeer,
    ];
    world.run(world.now + 2_000);
    const increment = (): void => one.write(VISITS, { key: 'k', increment: 1, once: 'an id' });
    increment();
    world.run(world.now + crashAfter);
    one.crash();
    world.run(world.now + 200);
    one.start();
    world.run(world.now + 2_000);
    increment();
    world.run(world.now + 5_000);
    const counted = [one, other].map((peer) => counterValue(peer.replica.core.view.get(VISITS, 'k')));
    expect([crashAfter, ...counted]).toEqual([crashAfter, 1, 1]);
  }
});
