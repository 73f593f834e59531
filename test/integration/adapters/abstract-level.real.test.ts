import { afterAll, describe } from '@jest/globals';
import type { AbstractDatabaseOptions } from 'abstract-level';
import { createRequire } from 'node:module';
import { RumeurLevel } from '../../../src/integrations/level.ts';
import { connect } from '../../../src/client/connect.ts';
import { PeerFixture } from '../../tools/peer-fixture.ts';
import { tape } from './tape.ts';

/** The abstract-level test suite, which ships without type declarations. */
const suite = createRequire(import.meta.url)('abstract-level/test') as (options: {
  test: typeof tape;
  factory: (options?: AbstractDatabaseOptions<string, string>) => RumeurLevel;
}) => void;

const fixture = new PeerFixture();

// Open the peer here instead of in `beforeAll`, because the suite opens a database before any test runs.
const peer = await fixture.openWith();
const client = await connect(peer.url);
afterAll(async () => {
  await client.close();
  await fixture.close();
});

let databases = 0;
describe.each([
  ['embedded', peer],
  ['remote', client],
])('over the %s database', (_name, db) => {
  const factory = (options?: AbstractDatabaseOptions<string, string>): RumeurLevel => {
    const prefix = `${databases}/`;
    databases++;
    return new RumeurLevel(db, prefix, options);
  };
  suite({ test: tape, factory });
});
