/** Runs real processes in which the optional calls of the file system fail, as on a network share. */
import { afterEach, beforeEach, expect, jest, test } from '@jest/globals';
import * as fs from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { cli, Cluster } from '../../../tools/test-peer.ts';

let folder: string;
let cluster: Cluster;
beforeEach(async () => {
  folder = await fs.mkdtemp(join(tmpdir(), 'rumeur-share-'));
  cluster = new Cluster();
});
afterEach(async () => {
  await cluster.stop();
  await fs.rm(folder, { recursive: true });
});

/** Returns the variables of a process in which `link`, `chmod` and a directory flush fail with `code`. */
async function failOptionalCalls(code: string): Promise<Record<string, string>> {
  const path = join(folder, `${code}.mjs`);
  const source = `import fs from 'node:fs';
    import { syncBuiltinESMExports } from 'node:module';
    const error = Object.assign(new Error('${code}'), { code: '${code}' });
    const fail = () => Promise.reject(error);
    const handle = await fs.promises.open(process.execPath);
    const { sync } = handle;
    const { fsync } = fs;
    Object.assign(Object.getPrototypeOf(handle), {
      chmod: fail,
      sync() { return fs.fstatSync(this.fd).isDirectory() ? fail() : sync.call(this); },
    });
    await handle.close();
    fs.fsync = (fd, done) => (fs.fstatSync(fd).isDirectory() ? setImmediate(done, error) : fsync(fd, done));
    fs.promises.link = fail;
    fs.promises.chmod = fail;
    syncBuiltinESMExports();`;
  await fs.writeFile(path, source);
  return { NODE_OPTIONS: `--import=${pathToFileURL(path).href}` };
}

test('a peer, a backup and an export work without them, but an I/O error fails', async () => {
  const env = await failOptionalCalls('EINVAL');
  const dataDir = join(folder, 'data');
  await fs.mkdir(dataDir, 0o755);
  const peer = cluster.configure('a', { port: 0, dataDir });
  peer.env = env;
  await peer.start();
  await peer.set('city', 'Lyon');
  const file = join(folder, 'new', 'output.ndjson');
  const backUp = ['--url', peer.url, 'backup', 'create'];
  expect(await cli([...backUp, file], { env, cwd: folder })).toMatchObject({ code: 0 });
  expect(await cli(['--url', peer.url, 'export', file], { env, cwd: folder })).toMatchObject({ code: 0 });
  const stats = await fs.stat(file);
  const permissions = stats.mode & 0o777;
  expect(permissions).toBe(0o600);
  const failingEnv = await failOptionalCalls('EIO');
  const failed = await cli([...backUp, folder], { env: failingEnv, cwd: folder });
  expect(failed.stderr).toContain('DISK_FAILED');
});

test('without hard links, all creators of a key file get the same content', async () => {
  const error = Object.assign(new Error('no links'), { code: 'EPERM' });
  const link = jest.fn(() => Promise.reject(error));
  jest.resetModules();
  jest.unstable_mockModule('node:fs/promises', () => ({ ...fs, link }));
  const { readOrCreate } = await import('../../../../src/security/key-files.ts');
  const creators = Array.from({ length: 20 }, (_, i) => readOrCreate(join(folder, 'key'), () => `key ${i}`));
  const contents = await Promise.all(creators);
  expect(new Set(contents).size).toBe(1);
  expect(link).toHaveBeenCalled();
  expect(await fs.readdir(folder)).toEqual(['key']);
});
