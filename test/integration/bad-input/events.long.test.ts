import { describeBadInput } from '../compliance/events-bad-input.suite.ts';
import { openPeerProcess } from '../../tools/open-peer.ts';

describeBadInput('a peer process', openPeerProcess);
