/** Each test pastes the command of a hint into a shell. */
import { describe, expect, test } from '@jest/globals';
import { execFile } from 'node:child_process';
import { mkdirSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { promisify } from 'node:util';
import { quoteArgument } from '../../../src/model/base/quote-argument.ts';
import { eventually } from '../../tools/eventually.ts';
import { PeerFixture, SECURE } from '../../tools/peer-fixture.ts';
import { findFreePorts } from '../../tools/ports.ts';
import { CLI, cli } from '../../tools/test-peer.ts';
import { extract } from './read-hint.ts';

const describeWithShell = process.platform === 'win32' ? describe.skip : describe;
const TIMEOUT_MS = 60_000;

/** Rejects unless the command succeeds. */
const paste = async (command: string, cwd?: string): Promise<string> =>
  (
    await promisify(execFile)('sh', ['-c', command], {
      cwd,
      env: { ...process.env, npm_config_offline: 'true' },
    })
  ).stdout;

const readCommand = (output: string): string => extract(output, /`((?:node|npx) [^`]+)`/);

describeWithShell('a pasted hint', () => {
  test('keeps each argument', async () => {
    const words = [
      'a b',
      '',
      "it's",
      '$HOME',
      '`id`',
      '"',
      "'$'",
      'a\\',
      'a\\\\b',
      'C:\\a b',
      '*',
      '~',
      'http://[::1]:1',
    ];
    const printed = await paste(`printf '%s\\n' ${words.map(quoteArgument).join(' ')}`);
    expect(printed.split('\n').slice(0, -1)).toEqual(words);
  });

  test.each([
    ['a clone', 'my clone/cli.js'],
    ['the installed package', 'node_modules/.bin/rumeur'],
  ])(
    'works for %s, with any config',
    async (_name, build) => {
      await using fixture = new PeerFixture();
      const cwd = fixture.folder;
      mkdirSync(dirname(join(cwd, build)), { recursive: true });
      const launcher = `#!/usr/bin/env node\nimport(${JSON.stringify(CLI)});`;
      writeFileSync(join(cwd, build), launcher, { mode: 0o755 });
      const peer = await fixture.open('one');
      const config = "Ada's $5 shop.json";
      writeFileSync(join(cwd, config), JSON.stringify({ port: peer.port }));

      const { stderr } = await cli([config, 'incr', 'visits'], { cwd, build });
      await paste(readCommand(stderr), cwd);
      expect(Object.values(await peer.buckets())).toContainEqual(
        expect.objectContaining({ policy: 'counter' }),
      );
      const usage = await cli([], { cwd, build });
      expect(usage.stderr).toMatch(/^Usage: (?:npx rumeur|node "my clone\/cli.js") <config> /);
    },
    TIMEOUT_MS,
  );

  test(
    'has the address and the credentials of the failed command',
    async () => {
      await using fixture = new PeerFixture(SECURE);
      const peer = await fixture.open('one');
      const { token } = await peer.createToken('app', { grants: ['admin *:*', 'read,write *:*'] });
      const { fingerprint = '' } = await peer.status();
      const access = ['--token-file', fixture.write('my token', token), '--fingerprint', fingerprint];

      const { stderr } = await cli([...access, 'incr', 'visits'], { env: { RUMEUR_URL: peer.url } });
      await paste(readCommand(stderr));
      expect(Object.values(await peer.buckets())).toContainEqual(
        expect.objectContaining({ policy: 'counter' }),
      );
    },
    TIMEOUT_MS,
  );

  test(
    'also works from a report',
    async () => {
      await using fixture = new PeerFixture();
      const [absent = 0] = await findFreePorts(1);
      const peer = await fixture.open('one', {
        peers: [absent],
        buckets: { locks: { policy: 'leader', voters: 1 } },
      });

      const report = await eventually('the seed is reported', async () => {
        const { stdout } = await cli(['--url', peer.url, 'voters']);
        return stdout.includes('removePeer') ? stdout : '';
      });
      await paste(readCommand(report));
      await eventually('the bucket has a leader', async () => (await peer.voters()).leader);
    },
    TIMEOUT_MS,
  );
});
