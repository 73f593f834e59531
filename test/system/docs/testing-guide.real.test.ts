/** Runs the example with two peers against the built package. The test of the runners needs the npm registry. */
import { expect, test } from '@jest/globals';
import { spawnSync } from 'node:child_process';
import { parseCodeBlocks, readPage, ROOT } from '../../tools/markdown.ts';
import { NODE } from '../../tools/test-peer.ts';

const TIMEOUT_MS = 60_000;

test(
  'the test with two peers of docs/guides/embed.md passes, and its process exits',
  () => {
    const blocks = parseCodeBlocks(readPage('docs/guides/embed.md'));
    const input = blocks.find(({ text }) => text.includes('removePeer'))?.text;
    const options = { cwd: ROOT, input, encoding: 'utf8', timeout: TIMEOUT_MS } as const;
    const { status, stdout } = spawnSync(NODE, ['--test-reporter=tap', '--input-type=module'], options);
    expect(stdout).toContain('# pass 1');
    expect(status).toBe(0);
  },
  TIMEOUT_MS,
);
