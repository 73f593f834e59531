import { afterAll } from '@jest/globals';
import { connect } from '../../../src/client/connect.js';
import { Peer } from '../../../src/index.js';
import { describeKeyv } from './keyv.suite.js';

const peer = await Peer.open({ port: 0, log: { level: 'silent' } });
const client = await connect(peer.url);
afterAll(async () => {
  await client.close();
  await peer.close();
});
describeKeyv(client);
