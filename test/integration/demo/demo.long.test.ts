import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp, readdir, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { afterEach, beforeEach, describe, expect, test } from '@jest/globals';
import { eventually } from '../../tools/eventually.ts';
import { longTest } from '../../tools/long.ts';

const DEMO = fileURLToPath(new URL('../../../scripts/start.mjs', import.meta.url));

class Demo {
  readonly #child: ChildProcess;
  readonly #ended: Promise<unknown>;
  stdout = '';
  stderr = '';

  constructor(tmp: string, argv: readonly string[]) {
    const child = spawn(process.execPath, [DEMO, '--scenario', 'recovery', ...argv], {
      env: { ...process.env, TMPDIR: tmp },
      stdio: ['ignore', 'pipe', 'pipe'],
    });
    this.#child = child;
    this.#ended = once(child, 'close');
    child.stdout.setEncoding('utf8').on('data', (text: string) => (this.stdout += text));
    child.stderr.setEncoding('utf8').on('data', (text: string) => (this.stderr += text));
  }

  async code(): Promise<number | null> {
    await this.#ended;
    return this.#child.exitCode;
  }

  interrupt(): void {
    this.#child.kill('SIGINT');
  }

  /** The process ids of the peers started so far. */
  get pids(): number[] {
    const matches = [...this.stdout.matchAll(/is running at \S+, pid (\d+)/g)];
    return matches.map(([, pid]) => Number(pid));
  }

  async end(): Promise<void> {
    if (this.#child.exitCode === null) this.#child.kill('SIGTERM');
    await this.#ended;
  }
}

function isAlive(pid: number): boolean {
  try {
    return process.kill(pid, 0);
  } catch {
    return false;
  }
}

describe('npm run demo', () => {
  let tmp: string;
  let demo: Demo;
  beforeEach(async () => {
    tmp = await mkdtemp(join(tmpdir(), 'rumeur-test-'));
  });
  afterEach(async () => {
    await demo.end();
    await rm(tmp, { recursive: true, force: true });
  });

  test('runs the recovery scenario: four peers converge, and no files are left', async () => {
    demo = new Demo(tmp, ['--records', '20000']);
    expect(await demo.code()).toBe(0);
    expect(demo.stderr).toEqual(expect.not.stringContaining('demo:'));
    expect(demo.stdout).toMatch(/kill -9 peer3 after [\d,]+ cities/);
    expect(demo.stdout).toMatch(/peer4 joins at/);
    // A row of the final table has the name of a peer, its number of keys and its hash.
    const matches = demo.stdout.matchAll(/^(?<name>peer\d) +(?<keys>[\d,]+) +(?<hash>[0-9a-f]{32}) /gm);
    const rows = Array.from(matches, ([, name, keys, hash]) => ({ name, keys, hash }));
    expect(rows.map(({ name }) => name)).toEqual(['peer1', 'peer2', 'peer3', 'peer4']);
    for (const { keys } of rows) expect(keys).toBe('19,980');
    const hashes = new Set(rows.map(({ hash }) => hash));
    expect(hashes.size).toBe(1);
    expect(demo.stdout).toContain('CC BY 4.0');
    expect(demo.stdout).not.toContain('\u001b');
    expect(await readdir(tmp)).toEqual([]);
  }, 90_000);

  longTest(
    'fails and cleans up when a peer dies unexpectedly',
    async () => {
      demo = new Demo(tmp, []);
      await eventually('three peers run', () => demo.pids.length === 3);
      process.kill(demo.pids[1] ?? 0, 'SIGKILL');
      expect(await demo.code()).toBe(1);
      expect(demo.stderr).toContain('demo: peer2 was killed by SIGKILL');
      await eventually('no peer is left', () => !demo.pids.some(isAlive));
      expect(await readdir(tmp)).toEqual([]);
    },
    60_000,
  );

  longTest(
    'cleans up on Ctrl-C',
    async () => {
      demo = new Demo(tmp, []);
      await eventually('three peers run', () => demo.pids.length === 3);
      demo.interrupt();
      expect(await demo.code()).toBe(130);
      await eventually('no peer is left', () => !demo.pids.some(isAlive));
      expect(await readdir(tmp)).toEqual([]);
    },
    60_000,
  );
});
