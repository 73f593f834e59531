import keyvTestSuite, { keyvIteratorTests } from '@keyv/test-suite';
import Keyv from 'keyv';
import { Peer } from 'rumeur';
import { connect } from 'rumeur/client';
import { RumeurKeyvStore } from 'rumeur/keyv';
import * as vitest from 'vitest';

const peer = await Peer.open({ port: 0, storage: 'memory', log: { level: 'silent' } });
const client = await connect(peer.url);
vitest.afterAll(async () => {
  await client.close();
  await peer.close();
});

for (const [name, db] of Object.entries({ embedded: peer, remote: client })) {
  const createStore = () => new RumeurKeyvStore(db);
  vitest.describe(name, () => keyvTestSuite(vitest, Keyv, createStore));
  vitest.describe(`${name} iterator`, () => keyvIteratorTests(vitest, Keyv, createStore));
}
