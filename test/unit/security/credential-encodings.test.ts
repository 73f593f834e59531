import { expect, test } from '@jest/globals';
import { mkdtempDisposable, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { readTokenFile } from '../../../cli/security/credential-files.ts';
import { SecretFilter } from '../../../src/connectors/secret-filter.ts';
import { readPem } from '../../../src/connectors/sinks/target-tls.ts';
import { readConfiguredFile } from '../../../src/security/credentials.ts';

const READERS: [string, (path: string) => unknown][] = [
  ['a file of the config', (path) => readConfiguredFile('cluster.secretFile', path)],
  ['a token', readTokenFile],
  ["a connector's secret", new SecretFilter({}).read],
  ["a connector's certificate", readPem],
];

test.each(READERS)('%s may have a byte order mark, or bytes that are no text', async (_name, read) => {
  await using folder = await mkdtempDisposable(join(tmpdir(), 'rumeur-secret-'));
  const path = join(folder.path, 'secret');
  for (const encoding of ['utf8', 'utf16le'] as const) {
    await writeFile(path, '\uFEFFabc', encoding);
    expect(await read(path)).toBe('abc');
  }
  await writeFile(path, 'a\xe9c', 'latin1');
  expect(await read(path)).toBe('a\uFFFDc');
});
