import { describePolicies } from './events-policies.suite.ts';
import { describeEvents } from './events.suite.ts';
import { openPeerProcess } from '../../tools/open-peer.ts';

describeEvents('a peer process', openPeerProcess);
describePolicies('a peer process', openPeerProcess);
