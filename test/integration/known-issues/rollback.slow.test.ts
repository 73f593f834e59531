import { counterValue } from '../../../src/model/policies/counter.js';
import { rollBackWithOutdatedNeighbour } from '../../simulation/writers/rollback-scenarios.js';
import { COUNTS } from '../../simulation/writers/writer-world.js';
import { describeKnownIssue } from './known-issue.js';

const SYNC_MS = 60_000;

describeKnownIssue('a counter that is deleted while its increment is reissued', 0, () => {
  const { world, victim, outdated, reveal } = rollBackWithOutdatedNeighbour((peer) => peer.set('lost', '1'));
  victim.write(COUNTS, { key: 'key', increment: 1 });
  world.advance(SYNC_MS);
  world.network.split(new Set([outdated]));
  outdated.write(COUNTS, { key: 'key', value: null });
  reveal();
  world.network.heal();
  world.advance(SYNC_MS);
  return counterValue(victim.view.get(COUNTS, 'key'));
});
