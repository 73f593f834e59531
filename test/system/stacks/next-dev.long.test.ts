import { afterAll, beforeAll, expect, test } from '@jest/globals';
import { appendFile, cp, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { eventually } from '../../tools/eventually.ts';
import { ROOT } from '../../tools/markdown.ts';
import { INSTALL_TIMEOUT_MS } from '../../tools/user-project.ts';
import { PeerFixture } from '../../tools/peer-fixture.ts';
import { COMPILE_TIMEOUT_MS, NEXT_CLI, NextApp, request } from './next-app.ts';

let app: NextApp;
beforeAll(async () => {
  app = await NextApp.install({ cacheComponents: true });
}, INSTALL_TIMEOUT_MS);
afterAll(() => app.remove());

test(
  'next dev keeps one database across routes, cache handlers and a hot reload',
  async () => {
    const server = await app.serve('dev', [NEXT_CLI, 'dev', '--hostname', '127.0.0.1']);
    await request(server, '/api/city', 'Lyon');
    expect(await request(server, '/city')).toBe('Hello Lyon');
    expect(await request(server, '/dynamic/1')).toMatch(/^dev /);

    const page = join(app.project.directory, 'app/city/page.js');
    await appendFile(join(app.project.directory, 'lib/db.mjs'), '\nexport const isEdited = true;\n');
    const source = await readFile(page, 'utf8');
    await writeFile(page, source.replace('Hello', 'Bonjour'));
    const isReloaded = async () => (await request(server, '/city')) === 'Bonjour Lyon';
    await eventually('the page is reloaded', isReloaded, { withinMs: 60_000, everyMs: 250 });

    await request(server, '/api/city', 'Nice');
    expect(await request(server, '/city')).toBe('Bonjour Nice');
    expect(server.output).not.toMatch(/Error|rumeur\/| 500 in /);
  },
  COMPILE_TIMEOUT_MS,
);

test(
  'the Edge runtime runs the client, and refuses a peer by name',
  async () => {
    await cp(`${ROOT}test/system/stacks/next-edge`, join(app.project.directory, 'edge'), { recursive: true });
    const server = await app.serve('edge', [NEXT_CLI, 'dev', 'edge', '--hostname', '127.0.0.1']);
    expect(await request(server, '/open')).toMatch(/^INVALID_STATE: .*openShared .*Edge runtime.*proxy\.js/);
    await using fixture = new PeerFixture();
    const peer = await fixture.openWith({ storage: 'memory' });
    await peer.set('city', 'Lyon');
    expect(await request(server, '/client', `127.0.0.1:${peer.port}`)).toBe('Lyon');
  },
  COMPILE_TIMEOUT_MS,
);
