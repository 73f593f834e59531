import { describePolicies } from './events-policies.suite.js';
import { describeEvents } from './events.suite.js';
import { openPeerProcess } from '../../tools/open-peer.js';

describeEvents('a peer process', openPeerProcess);
describePolicies('a peer process', openPeerProcess);
