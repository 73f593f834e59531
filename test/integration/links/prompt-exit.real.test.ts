import { testClientExit, testPeerExit } from './prompt-exit.suite.ts';

testClientExit('one peer', 'WebSocket');
testPeerExit('required');
