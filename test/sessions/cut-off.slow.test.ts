import { afterAll, test } from '@jest/globals';
import { formatSession } from '../../src/model/base/session-token.js';
import { TestCluster } from '../placement/router/cluster.js';
import { eventually } from '../tools/eventually.js';
import { Proxy } from '../tools/proxy.js';
import { getOutcomeCode } from '../tools/voters.js';
import { record } from './peer-pair.js';

const peers = new TestCluster();
afterAll(() => peers.close());

test('linked in-memory peers refuse a pruned token while they consider all members down', async () => {
  const gossip = { discovery: false, pingMs: 200, pingTimeoutMs: 1_000 };
  const member = await peers.open('member', [], { gossip });
  const proxy = await Proxy.to(member.port);
  const first = await peers.open('first', [], { gossip, storage: 'memory', peers: [proxy.port] });
  const second = await peers.open('second', [first], { gossip, storage: 'memory' });
  const exact = await record(member, (db) => db.set('k', 1));
  await eventually('both have joined', () => second.session(exact).has('k'));
  const pruned = formatSession({ cluster: '', isPruned: true }, []);
  const read = (): Promise<boolean> => second.session(pruned).has('k');
  await eventually('the token is served', read);

  await proxy.close();
  await eventually('the token is refused', async () => (await getOutcomeCode(read())) === 'SESSION_BEHIND');

  await first.addPeer(member.url);
  await eventually('the token is served again', read);
}, 120_000);
