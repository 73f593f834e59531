// Both tests must fail, with the remedy.
const globals = require('@jest/globals');
const { Peer } = require('rumeur');
const { connect } = require('rumeur/client');

const CONFIG = { port: 0, storage: 'memory', log: { level: 'silent' } };
// Jest prints an uncaught error when the test has ended.
globals.jest.setTimeout(8000);
let peer;

globals.beforeEach(async () => {
  globals.jest.useFakeTimers();
  peer = await Peer.open(CONFIG);
});
globals.afterEach(() => peer.close());

globals.test('a client', () => connect(peer.url));

globals.test('a second peer', async () => {
  const other = await Peer.open({ ...CONFIG, peers: [peer.url] });
  await other.whenSynced();
});
