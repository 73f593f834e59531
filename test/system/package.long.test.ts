import { afterAll, beforeAll, describe, expect, test } from '@jest/globals';
import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { build } from 'esbuild';

const run = promisify(execFile);
const ROOT = fileURLToPath(new URL('../..', import.meta.url));
const TSC = join(ROOT, 'node_modules', 'typescript-7', 'bin', 'tsc');
const MANIFEST = JSON.parse(readFileSync(join(ROOT, 'package.json'), 'utf8')) as Record<
  'exports' | 'peerDependencies',
  object
>;
const SUBPATHS = Object.keys(MANIFEST.exports).filter((path) => path !== './package.json');
/** The package has about 560 files and 6.2 MB. These limits catch a copy of the engine, or a stray folder. */
const MAX_FILES = 1000;
const MAX_UNPACKED_BYTES = 7_000_000;

/**
 * The source of a function that opens two secure peers, which generate their own keys and certificates. One
 * peer invites the other, and the function checks that a write is replicated.
 */
const SECURE = `async function secure(folder) {
  const open = (name) => Peer.open({ port: 0, name, security: { mode: 'required' }, dataDir: folder + '/' + name, log: { level: 'error' } });
  const [one, two] = [await open('one'), await open('two')];
  const changes = two.watch({ prefix: 'c' });
  await two.join((await one.invite()).invitation);
  await one.set('city', 'Lyon');
  const { value: change } = await changes.next();
  await two.close();
  await one.close();
  return change.value;
}`;

/** Tests what a user gets: the packed tarball, installed into an empty project. */
describe('the package', () => {
  const folder = mkdtempSync(join(tmpdir(), 'rumeur-package-'));
  const project = join(folder, 'project');
  const bin = join(project, 'node_modules', '.bin', 'rumeur');
  const data = join(ROOT, 'configs', '.rumeur', `packed-${process.pid}`);
  let packed: string[] = [];
  let unpackedBytes = 0;

  const bundle = (entry: string, outfile: string): Promise<unknown> =>
    build({
      absWorkingDir: project,
      entryPoints: [entry],
      outfile,
      bundle: true,
      platform: 'node',
      format: 'esm',
      banner: {
        js: 'import { createRequire } from "module"; const require = createRequire(import.meta.url);',
      },
      logLevel: 'error',
    });

  beforeAll(async () => {
    // Create a fake data directory in the checkout, to check that `npm pack` leaves it out.
    mkdirSync(data, { recursive: true });
    writeFileSync(join(data, '.gitignore'), '*\n');
    writeFileSync(join(data, '1.log'), 'private');
    // This also runs the build, which leaves the files of a current one in place for the other tests.
    const { stdout } = await run('npm', ['pack', '--pack-destination', folder, '--json'], { cwd: ROOT });
    const [{ filename, files, unpackedSize }] = JSON.parse(stdout) as [
      { filename: string; files: { path: string }[]; unpackedSize: number },
    ];
    unpackedBytes = unpackedSize;
    packed = files.map(({ path }) => path);
    mkdirSync(project);
    writeFileSync(
      join(project, 'package.json'),
      JSON.stringify({ name: 'empty', private: true, type: 'module' }),
    );
    await run(
      'npm',
      ['install', '--omit=dev', '--no-audit', '--no-fund', '--prefer-offline', join(folder, filename)],
      {
        cwd: project,
      },
    );
  }, 120_000);
  afterAll(() => {
    for (const path of [folder, data]) rmSync(path, { recursive: true, force: true });
  });

  test('contains only what users run, with types', () => {
    const top = (paths: readonly string[]): string[] =>
      [...new Set(paths.map((path) => path.split('/')[0] ?? ''))].sort();
    expect(top(packed)).toEqual(
      [
        'CHANGELOG.md',
        'deploy',
        ...(existsSync(join(ROOT, 'examples')) ? ['examples'] : []),
        'LICENSE',
        'README.md',
        'SECURITY.md',
        'cli.js',
        'configs',
        'dist',
        'docs',
        'package.json',
      ].sort(),
    );
    const inDist = packed
      .filter((path) => path.startsWith('dist/'))
      .map((path) => path.slice('dist/'.length));
    expect(top(inDist)).toEqual(['console', 'lib', 'types']);
    expect(inDist).toEqual(expect.arrayContaining(['console/worker.js.br', 'console/LICENSES.txt']));
    const developmentFiles = packed.filter((path) =>
      /test(?!ing\.md)|\.tsbuildinfo|bench\/|internals\/|\.vitepress|\.rumeur/.test(path),
    );
    expect(developmentFiles).toEqual([]);
  });

  test('stays within the limits for file count and size', () => {
    expect(packed.length).toBeLessThanOrEqual(MAX_FILES);
    expect(unpackedBytes).toBeLessThanOrEqual(MAX_UNPACKED_BYTES);
  });

  test('contains the engine once, for the library and the command line', () => {
    const read = (path: string): string => readFileSync(join(project, 'node_modules/rumeur', path), 'utf8');
    const scripts = packed.filter((path) => /^dist\/.*\.c?js$/.test(path));
    // The bundle names the source file of each module in a comment.
    expect(scripts.filter((path) => read(path).includes('// src/node/peer-node.ts'))).toHaveLength(1);
  });

  test('bundles Zod into the library, and lists its licence', () => {
    const dist = join(project, 'node_modules', 'rumeur', 'dist');
    const files = packed.filter((path) => /^dist\/lib\/.*\.js$/.test(path));
    const importsZod = (path: string): boolean =>
      readFileSync(join(dist, '..', path), 'utf8').includes('from "zod"');
    expect(files.filter(importsZod)).toEqual([]);
    expect(readFileSync(join(dist, 'lib/LICENSES.txt'), 'utf8')).toContain('=== zod ');
  });

  test('works as a library', async () => {
    writeFileSync(
      join(project, 'library.js'),
      `import { Peer, RumeurError, VERSION } from 'rumeur';
       const one = await Peer.open({ port: 0, name: 'one', log: { level: 'warn' } });
       const two = await Peer.open({ port: 0, name: 'two', peers: [one.url], log: { level: 'warn' } });
       const changes = two.watch({ prefix: 'c' });
       await one.set('city', 'Lyon');
       const { value: change } = await changes.next();
       console.log(JSON.stringify([VERSION, change.key, change.value, await two.get('city')]));
       await one.set('', 1).catch((error) => console.log(error instanceof RumeurError, error.code));
       await two.close();
       await one.close();`,
    );
    const { stdout } = await run(process.execPath, ['library.js'], { cwd: project });
    expect(stdout).toBe('["0.2.0","city","Lyon","Lyon"]\ntrue KEY_INVALID\n');
  });

  test('gives the same error class to import and to require', async () => {
    const program = `import('rumeur').then(({ RumeurError }) => console.log(RumeurError === require('rumeur').RumeurError));`;
    const { stdout } = await run(process.execPath, ['--input-type=commonjs', '--eval', program], {
      cwd: project,
    });
    expect(stdout).toBe('true\n');
  });

  test('works in a CommonJS Jest test and leaves no files behind', async () => {
    const kept = join(project, '.rumeur');
    rmSync(kept, { recursive: true, force: true });
    writeFileSync(
      join(project, 'peer.test.cjs'),
      `const { Peer } = require('rumeur');
       test('a peer', async () => {
         const peer = await Peer.open({ port: 0, storage: 'memory' });
         await peer.set('a', 1);
         expect([await peer.get('a'), (await peer.status()).storage]).toEqual([1, 'memory']);
         await peer.close();
       });
       ${SECURE}
       test('secure peers', async () => expect(await secure('required')).toBe('Lyon'), 30000);`,
    );
    const jest = join(ROOT, 'node_modules', 'jest', 'bin', 'jest.js');
    const options = ['--rootDir', project, '--testMatch', '**/*.test.cjs'];
    const { stderr } = await run(process.execPath, ['--experimental-vm-modules', jest, ...options], {
      cwd: project,
    });
    expect(stderr).toContain('2 passed, 2 total');
    expect(existsSync(kept)).toBe(false);
  }, 60_000);

  test('works when bundled into one file without node_modules', async () => {
    writeFileSync(
      join(project, 'app.js'),
      `import { Peer, VERSION } from 'rumeur';
       const one = await Peer.open({ port: 0, name: 'one' });
       const two = await Peer.open({ port: 0, storage: 'memory', peers: [one.url], log: { level: 'warn' } });
       await one.set('a', VERSION);
       while ((await two.get('a')) !== VERSION) await new Promise((next) => setTimeout(next, 10));
       console.log(await two.get('a'), (await one.status()).uptimeMs >= 0);
       process.kill(process.pid, 'SIGKILL');`,
    );
    const away = join(folder, 'away');
    mkdirSync(away);
    writeFileSync(join(folder, 'package.json'), '{"version":"9.9.9"}');
    await bundle('app.js', join(away, 'app.mjs'));
    // The app kills itself, so the second run also tests recovery from a crash.
    for (let i = 0; i < 2; i++) {
      const { stdout } = await run(process.execPath, ['app.mjs'], { cwd: away }).catch(
        (error: unknown) => error as { stdout: string },
      );
      expect(stdout).toBe('0.2.0 true\n');
    }
  }, 60_000);

  test('can be bundled from CommonJS without the optional drivers', async () => {
    writeFileSync(join(project, 'required.cjs'), `require('rumeur'); require('rumeur/connectors');`);
    await expect(bundle('required.cjs', join(folder, 'required.mjs'))).resolves.toBeDefined();
  }, 60_000);

  test('forms a secure cluster, as a library and as a bundle', async () => {
    const program = join(project, 'secure.js');
    const alone = join(folder, 'alone', 'secure.mjs');
    writeFileSync(program, `import { Peer } from 'rumeur'; ${SECURE} console.log(await secure('imported'));`);
    await bundle(program, alone);
    for (const file of [program, alone]) {
      expect((await run(process.execPath, [file], { cwd: dirname(file) })).stdout).toBe('Lyon\n');
    }
  }, 60_000);

  test('includes type declarations', async () => {
    writeFileSync(
      join(project, 'typed.ts'),
      `import { Peer, type InviteResult, type JoinResult, type Json, type PeerInfo, type Status } from 'rumeur';
       const peer: Peer = await Peer.open({ port: 0, peers: ['localhost:3002', 3003] });
       const value: Json | undefined = await peer.get('k');
       const peers: PeerInfo[] = await peer.getPeers();
       const status: Status = await peer.status();
       for await (const change of peer.watch({ prefix: 'c' })) if (change.deleted) break;
       const secure = await Peer.open({ port: 0, security: { mode: 'required' }, cluster: { secretFile: 's' }, tls: { caFile: 'c' } });
       const invited: InviteResult = await secure.invite();
       const joined: JoinResult = await peer.join(invited.invitation);
       await Peer.open();
       // @ts-expect-error a port is a number
       await Peer.open({ port: true });
       export { value, peers, status, joined };`,
    );
    // Use the strictest consumer settings: Node.js types are unavailable, and declaration files are
    // type-checked.
    const compilerOptions = { noEmit: true, strict: true, target: 'es2022', module: 'nodenext', types: [] };
    writeFileSync(join(project, 'tsconfig.json'), JSON.stringify({ compilerOptions, files: ['typed.ts'] }));
    const { stdout } = await run(process.execPath, [TSC, '-p', '.'], { cwd: project }).catch(
      (error: unknown) => error as { stdout: string },
    );
    expect(stdout).toBe('');
  }, 60_000);

  describe('with the optional peer dependencies', () => {
    // Next.js is not installed here. The tests in `stacks` install it.
    const installed = Object.keys(MANIFEST.peerDependencies).filter((name) => name !== 'next');
    const frameworks = [...installed, '@types/express-session'];
    const links = frameworks.map((name) => join(project, 'node_modules', name));
    beforeAll(() => {
      expect(links.filter((link) => existsSync(link))).toEqual([]);
      for (const link of links) mkdirSync(dirname(link), { recursive: true });
      frameworks.forEach((name, i) =>
        symlinkSync(join(ROOT, 'node_modules', name), links[i] ?? '', 'junction'),
      );
    });
    afterAll(() => links.forEach((link) => rmSync(link, { force: true })));

    test.each([
      ['import', 'await import', 'mjs'],
      ['require', 'require', 'cjs'],
    ])('loads every export with %s, and they share one error class', async (_name, load, extension) => {
      writeFileSync(
        join(project, `exports.${extension}`),
        `${SUBPATHS.map((path) => `${load}('rumeur${path.slice(1)}');`).join('')}
         const { RumeurStore } = ${load}('rumeur/express-session');
         const errors = [${load}('rumeur'), ${load}('rumeur/client')].map((one) => one.RumeurError);
         try { new RumeurStore(); } catch (e) { console.log(errors.map((type) => e instanceof type)); }`,
      );
      const output = await run(process.execPath, [`exports.${extension}`], { cwd: project });
      expect(output).toEqual({ stdout: '[ true, true ]\n', stderr: '' });
    });

    test('has types that the frameworks accept, in ES modules and in CommonJS', async () => {
      const files = ['frameworks.mts', 'frameworks.cts'];
      const code = `import { rateLimit } from 'express-rate-limit';
        import session from 'express-session';
        import Keyv from 'keyv';
        import { createStorage } from 'unstorage';
        import type { Database } from 'rumeur';
        import { RumeurStore } from 'rumeur/express-session';
        import { RumeurKeyvStore } from 'rumeur/keyv';
        import { RumeurLevel } from 'rumeur/level';
        import { openLocal } from 'rumeur/local';
        import { RateLimiter, RumeurRateLimitStore } from 'rumeur/rate-limit';
        import { rumeurDriver } from 'rumeur/unstorage';
        declare const db: Database;
        session({ store: new RumeurStore(db.bucket<{ user: string }>('sessions')), secret: 's' });
        rateLimit({ store: new RumeurRateLimitStore(db.bucket('limits')) });
        new Keyv({ store: new RumeurKeyvStore(db) });
        createStorage({ driver: rumeurDriver(db) });
        export const value: Promise<string | undefined> = new RumeurLevel(db, 'level/').get('k');
        void openLocal<number>({ name: 'n', bucket: 'b', prefix: '', connect: async () => db });
        // @ts-expect-error a window is needed
        new RateLimiter(db, { limit: 1 });
        // @ts-expect-error a database is needed
        new RumeurStore({});`;
      for (const file of files) writeFileSync(join(project, file), code);
      // The declarations of unstorage import the packages of all its drivers, so they cannot be checked.
      const compilerOptions = { noEmit: true, strict: true, module: 'nodenext', skipLibCheck: true };
      writeFileSync(join(project, 'frameworks.json'), JSON.stringify({ compilerOptions, files }));
      const { stdout } = await run(process.execPath, [TSC, '-p', 'frameworks.json'], { cwd: project }).catch(
        (error: unknown) => error as { stdout: string },
      );
      expect(stdout).toBe('');
    }, 60_000);
  });

  test.each(['index', 'client'])(
    'loads no integration and no local copy from the %s entry point',
    async (name) => {
      const { metafile } = await build({
        absWorkingDir: join(project, 'node_modules', 'rumeur'),
        entryPoints: [`dist/lib/${name}.js`],
        outdir: 'unused',
        bundle: true,
        platform: 'node',
        packages: 'external',
        write: false,
        metafile: true,
        logLevel: 'silent',
      });
      // The bundles name the source file of each module in a comment.
      const code = Object.keys(metafile.inputs)
        .map((path) => readFileSync(join(project, 'node_modules', 'rumeur', path), 'utf8'))
        .join('');
      expect(code).toContain('// src/client/');
      expect(code.match(/^\/\/ src\/(integrations|local)\/.*/gm)).toBeNull();
    },
  );

  test('stores the data of the shipped configs in the working directory', async () => {
    const env = { ...process.env, RUMEUR_PORT: '0' };
    const peer = spawn(bin, ['config1', 'start'], {
      cwd: project,
      env,
      stdio: ['ignore', 'pipe', 'inherit'],
    });
    await once(peer.stdout, 'data');
    peer.kill('SIGTERM');
    await once(peer, 'exit');
    expect(readdirSync(join(project, '.rumeur'))).toContain('config1');
    expect(readFileSync(join(project, '.rumeur', 'config1', '.gitignore'), 'utf8')).toBe('*\n');
    expect(existsSync(join(project, 'node_modules', 'rumeur', 'configs', '.rumeur'))).toBe(false);
  });

  test('works as the rumeur command', async () => {
    expect((await run(bin, ['--version'], { cwd: project })).stdout).toBe('0.2.0\n');
    writeFileSync(join(project, 'solo.json'), JSON.stringify({ port: 0, log: { level: 'warn' } }));
    const peer = spawn(bin, ['solo.json', 'start'], { cwd: project, stdio: ['ignore', 'pipe', 'inherit'] });
    const [line] = (await once(peer.stdout, 'data')) as [Buffer];
    const url = String(line).split(' ')[2] ?? '';
    expect((await run(bin, ['--url', url, 'set', 'MonChamp', '42'])).stdout).toBe('OK\n');
    expect((await run(bin, ['--url', url, 'get', 'MonChamp'])).stdout).toBe('42\n');
    peer.kill('SIGTERM');
    expect(await once(peer, 'exit')).toEqual([0, null]);
  });
});
