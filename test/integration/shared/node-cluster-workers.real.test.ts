import { expect, test } from '@jest/globals';
import { execFile } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { findFreePorts } from '../../tools/ports.ts';

test('the second node:cluster worker on the same port gets IN_USE', async () => {
  const folder = mkdtempSync(join(tmpdir(), 'rumeur-workers-'));
  const [port = 0] = await findFreePorts(1);
  writeFileSync(
    join(folder, 'main.mjs'),
    `import cluster from 'node:cluster';
     import { Peer } from '${new URL('../../../src/index.ts', import.meta.url).href}';
     const open = () => Peer.open({ port: ${port}, storage: 'memory', log: { level: 'silent' } });
     if (cluster.isPrimary) {
       const results = [];
       const forkWorker = () => cluster.fork().on('message', (outcome) => {
         results.push(outcome);
         if (results.length === 1) return forkWorker();
         console.log(results.join());
         process.exit();
       });
       forkWorker();
     } else open().then(() => process.send('open'), ({ code }) => process.send(code));`,
  );
  const { stdout } = await promisify(execFile)(process.execPath, [join(folder, 'main.mjs')]);
  expect(stdout).toBe('open,IN_USE\n');
  rmSync(folder, { recursive: true, force: true });
});
