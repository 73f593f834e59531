/** The cases that prompt-exit.real.test.ts leaves out. */
import { testClientExit, testPeerExit } from './prompt-exit.suite.ts';

testClientExit('one peer', 'polling');
testClientExit('one peer', 'pinned TLS');
testClientExit('a cluster', 'TLS with a CA');
testClientExit('a cluster', 'polling');
testPeerExit('off');
