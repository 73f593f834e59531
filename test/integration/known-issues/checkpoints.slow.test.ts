import { createClient } from '../../simulation/trust/client-scenarios.js';
import { addVoters, forgeSecondKey, setUp } from '../../simulation/trust/scenarios.js';
import { describeKnownIssue } from './known-issue.js';

describeKnownIssue(
  'the membership of a second key, once an eviction arrives after the probation',
  false,
  () => {
    const { cluster, a, b, c } = setUp();
    cluster.evict(a, c);
    cluster.admitVanishing(c, 40);
    const second = forgeSecondKey(cluster, c);
    addVoters(cluster, c);
    cluster.copy(c, b);
    cluster.passDays(6, [b]);
    cluster.sweep([a, b]);
    return b.state.isMember(second);
  },
);

describeKnownIssue('the verdict of a client whose anchor misses the first checkpoint', true, () => {
  const { cluster, a, b, c } = setUp();
  const accepts = createClient(a);
  cluster.prepareCheckpoint();
  cluster.passDays(2, [b, c]);
  return accepts(b);
});
