/** Runs the CommonJS application of docs/guides/without-redis.md under the tools that restart it after an edit. */
import { afterAll, beforeAll, expect, test } from '@jest/globals';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { appendFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { eventually } from '../../tools/eventually.ts';
import { parseCodeBlocks, readPage } from '../../tools/markdown.ts';
import { createUserProject, INSTALL_TIMEOUT_MS, type UserProject } from '../../tools/user-project.ts';
import { RUN_TIMEOUT_MS } from './installed-project.ts';

const SERVER = `const server = require('./app.cjs').listen(0, '127.0.0.1', () => {
  console.log('http://127.0.0.1:' + server.address().port);
});`;
const EDITS = 2;
const VISITS_PER_START = 50;

let project: UserProject;
beforeAll(async () => {
  project = await createUserProject(['express@5', 'express-session@1', 'nodemon@3.1.15', 'tsx@4.23.18']);
  const blocks = parseCodeBlocks(readPage('docs/guides/without-redis.md'));
  await writeFile(
    join(project.directory, 'app.cjs'),
    blocks.find(({ language }) => language === 'cjs')?.text ?? '',
  );
  await writeFile(join(project.directory, 'server.cjs'), SERVER);
}, INSTALL_TIMEOUT_MS);
afterAll(() => project.remove());

test.each(['node_modules/.bin/nodemon', '--watch', 'node_modules/.bin/tsx watch'])(
  'node %s restarts once for each edit, and the session lasts',
  async (command) => {
    const watcher = spawn(process.execPath, [...command.split(' '), 'server.cjs'], {
      cwd: project.directory,
      detached: true,
      stdio: ['pipe', 'pipe', 'ignore'],
    });
    const closed = once(watcher, 'close');
    const urls: string[] = [];
    createInterface(watcher.stdout).on('line', (line) => urls.push(...(/http:\S+/.exec(line) ?? [])));
    const headers = { cookie: '' };
    try {
      for (let start = 0; start <= EDITS; start++) {
        if (start > 0) await appendFile(join(project.directory, 'app.cjs'), '\n');
        const url = await eventually('the application listens', () => urls[start] ?? '', {
          withinMs: 30_000,
        });
        for (let visit = 1; visit <= VISITS_PER_START; visit++) {
          const response = await fetch(url, { headers });
          headers.cookie ||= response.headers.get('set-cookie') ?? '';
          expect(await response.text()).toBe(`visit ${start * VISITS_PER_START + visit}`);
        }
      }
      expect(urls).toHaveLength(EDITS + 1);
    } finally {
      process.kill(-Number(watcher.pid), 'SIGKILL');
      await closed;
    }
  },
  RUN_TIMEOUT_MS,
);
