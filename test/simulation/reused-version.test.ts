import { expect, test } from '@jest/globals';
import { World } from '../../simulator/world.ts';

test('peers converge after an unnoticed rollback gives a value the version of a tombstone', () => {
  const world = new World(1);
  const wait = (ms: number): boolean => world.run(world.now + ms);
  const witness = world.addPeer();
  const rolledBack = world.addPeer({ peers: [witness.url] });
  const absent = world.addPeer({ peers: [witness.url] });
  rolledBack.set('deleted', '1');
  wait(10_000);
  // An absent member keeps the tombstone from being collected.
  absent.crash();
  rolledBack.leave();
  rolledBack.backUp();
  rolledBack.start();
  wait(10_000);
  rolledBack.delete('deleted');
  wait(1_000);
  witness.crash();
  rolledBack.restore(true);
  if (!rolledBack.running) rolledBack.start();
  wait(1_000);
  rolledBack.set('other', '1');
  wait(1_000);
  // The restart makes the peer forget that it has withheld that write.
  rolledBack.leave();
  rolledBack.start();
  witness.start();
  wait(30_000);
  expect(rolledBack.replica.core.counters.divergences).toBeGreaterThan(0);
  expect(rolledBack.bucket.stateHash.toText()).toBe(witness.bucket.stateHash.toText());
});
