import { afterAll, beforeAll, expect, test } from '@jest/globals';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { eventually } from '../../tools/eventually.ts';
import { requireProgram } from '../../tools/programs.ts';
import { CLI, NODE } from '../../tools/test-peer.ts';

const folder = mkdtempSync(join(tmpdir(), 'rumeur-completion-'));

/** Runs the CLI for completion, and records any other command line. */
const LAUNCHER = `#!/bin/sh
case "$1" in complet*) exec "${NODE}" "${CLI}" "$@";; esac
echo "$@" >> ran
`;

beforeAll(() => {
  writeFileSync(join(folder, 'rumeur'), LAUNCHER, { mode: 0o755 });
  writeFileSync(join(folder, 'shop.json'), '{}');
  writeFileSync(join(folder, 'cities.csv'), '');
  // Without these folders, fish parses all man pages in the background.
  for (const parent of ['.cache', '.local/share']) {
    mkdirSync(join(folder, parent, 'fish/generated_completions'), { recursive: true });
  }
});
afterAll(() => rmSync(folder, { recursive: true, force: true, maxRetries: 3 }));

test.each([
  ['bash', '--norc', 'eval "$(rumeur completion bash)"'],
  ['zsh', '-f', 'autoload compinit; compinit -u -D; eval "$(rumeur completion zsh)"'],
  ['fish', '--no-config', 'rumeur completion fish | source'],
] as const)(
  '%s completes a config, a command, a file, an option and its value',
  async (shell, flag, setup) => {
    const log = join(folder, 'ran');
    writeFileSync(log, '');
    const child = spawn(requireProgram('script'), ['-qec', `${requireProgram(shell)} ${flag}`, '/dev/null'], {
      cwd: folder,
      env: { HOME: folder, PATH: `${folder}:${process.env['PATH'] ?? ''}`, TERM: 'dumb' },
      stdio: ['pipe', 'ignore', 'ignore'],
    });
    const closed = once(child, 'close');
    try {
      child.stdin.write(`${setup}\nrumeur sho\timp\tcit\t--form\tts\t\n`);
      await eventually('the shell runs the line', () => readFileSync(log, 'utf8').endsWith('\n'), {
        withinMs: 60_000,
      });
      expect(readFileSync(log, 'utf8')).toBe('shop.json import cities.csv --format tsv\n');
      // A shell that is hung up may still write its history while the folder is removed.
      child.stdin.write('exit\n');
      await closed;
    } finally {
      child.kill('SIGKILL');
      await closed;
    }
  },
  90_000,
);
