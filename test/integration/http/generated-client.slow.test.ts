import { afterAll, beforeAll, expect, test } from '@jest/globals';
import { execFile } from 'node:child_process';
import { symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import type { Peer } from '../../../src/index.ts';
import { ROOT } from '../../tools/markdown.ts';
import { PeerFixture } from '../../tools/peer-fixture.ts';

const PROGRAM = `
import createClient from 'openapi-fetch';
import type { components, paths } from './api.js';

const { GET, PUT, POST, DELETE } = createClient<paths>({ baseUrl: process.argv[2] ?? '' });
const path = { key: 'cities/Lyon' };
// A write can also return HTTP status 202. The generated types require the caller to handle that response.
const ifSuccessful = <T extends { success: true }>(data: T | components['schemas']['Error'] | undefined) =>
  data && 'success' in data ? data : undefined;

const written = await PUT('/key/{key}', { params: { path, query: { ttl: 600 } }, body: { population: 522250 } });
const version: string | undefined = ifSuccessful(written.data)?.version;
const changed = await PUT('/key/{key}', { params: { path, header: { 'If-Match': '"' + version + '"' } }, body: 'Lyon' });
const late = await PUT('/key/{key}', { params: { path, header: { 'If-Match': '"' + version + '"' } }, body: 'Paris' });
const code: components['schemas']['Error']['code'] | undefined = late.error?.code;
const page = await GET('/entries', { params: { query: { prefix: 'cities/', limit: 10 } } });
const rows = page.data?.entries.map(({ key, value }) => [key, value]);
const sum = await POST('/key/{key}/incr', { params: { path, query: { bucket: 'visits' } }, body: { by: 4 } });
const next: number = (ifSuccessful(sum.data)?.value ?? 0) + 1;
const status = await GET('/status');
const buckets = Object.keys(status.data?.buckets ?? {}).sort();
const gone = await DELETE('/key/{key}', { params: { path } });

// @ts-expect-error there is no such option
await GET('/keys', { params: { query: { perfix: 'a' } } });
// @ts-expect-error an increment must be an integer
await POST('/key/{key}/incr', { params: { path }, body: 'four' });

console.log(JSON.stringify({ isReplaced: changed.response.ok, code, rows, next, buckets, gone: ifSuccessful(gone.data)?.success }));
`;

const run = promisify(execFile);
/** Runs a Node.js script and returns its stdout. */
const node = async (folder: string, ...argv: string[]): Promise<string> => {
  try {
    return (await run(process.execPath, argv, { cwd: folder })).stdout;
  } catch (error) {
    const { stdout, stderr } = error as { readonly stdout: string; readonly stderr: string };
    throw new Error(`${argv[0] ?? ''}: ${stdout}${stderr}`, { cause: error });
  }
};

const fixture = new PeerFixture();

const { folder } = fixture;
let peer: Peer;
beforeAll(async () => {
  const buckets = { visits: { policy: 'counter' } } as const;
  peer = await fixture.openWith({ storage: 'memory', buckets });
});
afterAll(() => fixture.close());

test('a client generated from the OpenAPI document compiles and works', async () => {
  const packages = join(ROOT, 'node_modules');
  symlinkSync(packages, join(folder, 'node_modules'), 'junction');
  writeFileSync(join(folder, 'package.json'), '{ "type": "module" }');
  writeFileSync(join(folder, 'program.ts'), PROGRAM);
  const compilerOptions = { noEmit: false, allowImportingTsExtensions: false, lib: ['ES2023', 'DOM'] };
  const config = { extends: join(ROOT, 'tsconfig.json'), compilerOptions, include: ['*.ts'] };
  writeFileSync(join(folder, 'tsconfig.json'), JSON.stringify(config));

  const generator = join(packages, 'openapi-typescript/bin/cli.js');
  await node(folder, generator, `${peer.url}/openapi.json`, '--output', 'api.d.ts');
  await node(folder, join(packages, 'typescript-7/bin/tsc'), '-p', '.');
  const output = await node(folder, 'program.js', peer.url);
  expect(JSON.parse(output)).toEqual({
    isReplaced: true,
    code: 'PRECONDITION_FAILED',
    rows: [['cities/Lyon', 'Lyon']],
    next: 5,
    buckets: ['default', 'visits'],
    gone: true,
  });
}, 60_000);
