// Runs the test suite that mqemitter ships. It needs the test runner of Node.js.
import { randomUUID } from 'node:crypto';
import { after, test } from 'node:test';
import runSuite from 'mqemitter/abstractTest.js';
import { Peer } from 'rumeur';
import { createEmitter } from '../../../../examples/drivers/mqemitter.mjs';

const peer = await Peer.open({ port: 0, storage: 'memory', log: { level: 'silent' } });
after(() => peer.close());
runSuite({ test, builder: (options) => createEmitter(peer, { ...options, channel: randomUUID() }) });
