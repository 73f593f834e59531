import { afterEach, test } from '@jest/globals';
import { spawn } from 'node:child_process';
import { join } from 'node:path';
import { ROOT } from '../../../tools/markdown.ts';
import { NODE } from '../../../tools/test-peer.ts';
import { PeerFixture } from '../../../tools/peer-fixture.ts';
import { FILE, waitForTarget, writeFileSink } from './file-sink.ts';

const fixture = new PeerFixture();
afterEach(() => fixture.close());

test("a peer that CommonJS requires loads a user's ES modules", async () => {
  writeFileSink(fixture.folder);
  const bundle = join(ROOT, 'dist/lib/index.js');
  const program = `require(${JSON.stringify(bundle)}).Peer
    .open({ port: 0, storage: 'memory', connectors: { file: ${JSON.stringify(FILE)} } }).then((peer) => peer.set('a', 3));`;
  const child = spawn(NODE, ['-e', program], { cwd: fixture.folder, stdio: 'ignore' });
  await waitForTarget(fixture.folder, 'a', 6).finally(() => child.kill('SIGKILL'));
});
