import { describeBadInput } from '../compliance/events-bad-input.suite.js';
import { openPeerProcess } from '../../tools/open-peer.js';

describeBadInput('a peer process', openPeerProcess);
