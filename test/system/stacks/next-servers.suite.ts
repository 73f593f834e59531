import { afterAll, beforeAll, describe, expect, test } from '@jest/globals';
import { once } from 'node:events';
import { randomUUID } from 'node:crypto';
import { cp, rename } from 'node:fs/promises';
import { join } from 'node:path';
import { connect } from '../../../src/client/connect.ts';
import { eventually } from '../../tools/eventually.ts';
import { INSTALL_TIMEOUT_MS } from '../../tools/user-project.ts';
import {
  COMPILE_TIMEOUT_MS,
  NEXT_CLI,
  NextApp,
  type NextProcess,
  type NextSettings,
  request,
} from './next-app.ts';

/** Builds the application, and runs it as servers that each have their own peer. */
export function testServers(settings: NextSettings, buildFlags: string[] = []): void {
  const start = settings.output
    ? ['.next/standalone/server.js']
    : [NEXT_CLI, 'start', '--hostname', '127.0.0.1'];
  let app: NextApp;
  let build: NextProcess;
  let first: NextProcess;
  let second: NextProcess;

  /** Waits until `server` has received a new write of the first server. */
  async function waitForLink(server: NextProcess): Promise<void> {
    const city = randomUUID();
    await request(first, '/api/city', city);
    await eventually('the write arrives', async () => (await request(server, '/city')) === `Hello ${city}`);
  }

  /** Waits until both servers keep returning one render that is not `old`, and returns it. */
  const waitForSharedRender = (path: string, old?: string): Promise<string> =>
    eventually(`both servers return one new render of ${path}`, async () => {
      const render = await request(second, path);
      await waitForLink(second);
      const repeats = [await request(first, path), await request(second, path)];
      return render !== old && repeats.every((repeat) => repeat === render) ? render : '';
    });

  /** Revalidates at the first server, and waits for the record at the second, because Next.js replies earlier. */
  async function revalidate(target: object): Promise<void> {
    const db = await connect(`localhost:${second.databasePort}`);
    try {
      const countRecords = async () => (await db.keys({ prefix: 'next:tag/' }).toArray()).length;
      const before = await countRecords();
      await request(first, '/api/revalidate', JSON.stringify(target));
      await eventually('the revalidation arrives', async () => (await countRecords()) > before);
      await waitForLink(second);
    } finally {
      await db.close();
    }
  }

  beforeAll(async () => {
    app = await NextApp.install(settings);
    build = await app.spawn('build', [NEXT_CLI, 'build', ...buildFlags]);
    await once(build.child, 'close');
    if (build.child.exitCode !== 0) throw new Error(build.output);
    // Standalone output must contain all the packages that it needs.
    const modules = join(app.project.directory, 'node_modules');
    if (settings.output) await rename(modules, `${modules}.hidden`);
    first = await app.serve('first', start);
    second = await app.serve('second', start, first);
    await waitForLink(second);
  }, INSTALL_TIMEOUT_MS + COMPILE_TIMEOUT_MS);
  afterAll(() => app.remove());

  test('the build uses several workers, and has no warnings', () => {
    expect(build.output).toContain('using 3 workers');
    expect(build.output).not.toMatch(/warning|Error/i);
  });

  test('a prerendered page is served without a render', async () => {
    expect(await request(second, '/static/kept')).toMatch(/^build /);
  });

  describe.each(['static', 'dynamic'])('on a %s page', (folder) => {
    test.each(['path', 'tag'])('a revalidation by %s expires the entry at the other server', async (kind) => {
      const path = `/${folder}/${kind}`;
      let old = await waitForSharedRender(path);
      await revalidate({ [kind]: path });
      expect(await request(second, path)).not.toBe(old);

      // On a static page, only the second revalidation meets an entry in the database.
      old = await waitForSharedRender(path, old);
      await request(first, '/api/revalidate', JSON.stringify({ [kind]: path }));
      await waitForSharedRender(path, old);
    });

    test('the profile max serves the stale entry while the other server renders', async () => {
      const path = `/${folder}/stale`;
      const old = await waitForSharedRender(path);
      await revalidate({ tag: path, profile: 'max' });
      expect(await request(second, path)).toBe(old);
      await waitForSharedRender(path, old);
    });
  });

  test('a replaced page of the Pages Router is shared, and never reverts to the prerendered one', async () => {
    const old = await request(second, '/legacy/1');
    await request(first, '/api/regenerate', '/legacy/1');
    await waitForSharedRender('/legacy/1', old);
    const db = await connect(`localhost:${second.databasePort}`);
    await db.clear({ prefix: 'next:entry/' }).finally(() => db.close());
    expect(await request(second, '/legacy/1')).toMatch(/^second /);
  });

  test('a page that was not found during the build stays published without its entry', async () => {
    await request(first, '/api/regenerate', '/legacy-draft');
    const db = await connect(`localhost:${second.databasePort}`);
    await db.clear({ prefix: 'next:entry/' }).finally(() => db.close());
    expect(await request(second, '/legacy-draft')).toMatch(/^(first|second) /);
  });

  test(
    'a new server with a later copy of the build sees an earlier revalidation',
    async () => {
      await revalidate({ path: '/static/copied' });
      const output = join(app.project.directory, settings.output ? '.next/standalone' : '', '.next/server');
      await rename(output, `${output}.original`);
      await cp(`${output}.original`, output, { recursive: true });
      const third = await app.serve('third', start, first);
      expect(await request(third, '/static/copied')).toMatch(/^third /);
    },
    COMPILE_TIMEOUT_MS,
  );

  test('the servers log no errors', () => {
    expect(first.output + second.output).not.toMatch(/Error|rumeur\/next/);
  });
}
