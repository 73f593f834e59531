import { afterAll } from '@jest/globals';
import { Peer } from '../../../src/index.js';
import { describeKeyv } from './keyv.suite.js';

const peer = await Peer.open({ port: 0, log: { level: 'silent' } });
afterAll(() => peer.close());
describeKeyv(peer);
