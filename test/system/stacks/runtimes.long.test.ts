/** Checks every cell of the table in docs/reference/library.md, with the installed package. */
import { afterAll, beforeAll, describe, expect, jest, test } from '@jest/globals';
import { join } from 'node:path';
import { CertificateAuthority } from '../../tools/certificate-authority.ts';
import { parseTableRows, readPage } from '../../tools/markdown.ts';
import { createUserProject, INSTALL_TIMEOUT_MS, type UserProject } from '../../tools/user-project.ts';
import { FIXTURE, type InstalledPeer, RUN_TIMEOUT_MS, runIn, startSecurePeer } from './installed-project.ts';

jest.setTimeout(RUN_TIMEOUT_MS);

const RUNTIMES = [
  { name: 'Node.js', column: 1, command: [process.execPath] },
  { name: 'Bun', column: 2, command: ['node_modules/.bin/bun', '--no-install'] },
  { name: 'Deno', column: 3, command: ['node_modules/.bin/deno', 'run', '--allow-all'] },
];
/** Maps each row of the table to its name in installed/features.mjs. */
const FEATURES = {
  'Client and cluster client': 'client',
  'Client that trusts a certificate': 'certificate',
  'Client that trusts the fingerprint of one peer': 'peerFingerprint',
  'Client that trusts a cluster fingerprint': 'clusterFingerprint',
  'Peer with replication, disk storage and HTTP': 'cluster',
  '`openShared`': 'shared',
  'Peer that refuses writes when its heap is full': 'memory',
  'Secure peer that joins by invitation': 'security',
  'Secure peer that trusts a CA': 'authority',
  Console: 'console',
};
const TABLE = parseTableRows(readPage('docs/reference/library.md'), 1 + RUNTIMES.length);

let project: UserProject;
let peer: InstalledPeer;

beforeAll(async () => {
  project = await createUserProject(['bun@1.5.0', 'deno@2.9.10'], FIXTURE);
  for (const name of ['trusted', 'untrusted']) new CertificateAuthority(project.directory, name).issue();
  peer = await startSecurePeer(project.directory, ['https://app.example']);
}, INSTALL_TIMEOUT_MS);
afterAll(async () => {
  await peer.stop();
  await project.remove();
});

test('every row of the table has a test', () => {
  expect(TABLE.map(([title]) => title)).toEqual(Object.keys(FEATURES));
});

describe.each(RUNTIMES)('on $name', ({ column, command }) => {
  test.each(Object.entries(FEATURES))('%s', async (title, feature) => {
    const cells = TABLE.find(([row]) => row === title);
    const documented = cells?.[column]?.replaceAll('`', '');
    const variables = {
      DENO_DIR: join(project.directory, 'deno-cache'),
      ...(feature === 'memory' && { NODE_OPTIONS: '--max-old-space-size=128' }),
    };
    const output = await runIn(project.directory, [...command, 'features.mjs', feature], variables);
    expect(JSON.parse(output)).toEqual({ [feature]: documented });
  });
});
