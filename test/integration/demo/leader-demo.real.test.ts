import { expect, test } from '@jest/globals';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { eventually, eventuallyPasses } from '../../tools/eventually.ts';
import { ROOT } from '../../tools/markdown.ts';

test('the leader demo reports the leader, stops and restarts a node, and exits on Ctrl-C', async () => {
  // Other tests can occupy the CPU for longer than the default election timeout.
  const env = { ...process.env, ELECTION_TIMEOUT_MS: '2000' };
  const demo = spawn(
    process.execPath,
    [join(ROOT, 'cli.js'), 'demo', '--scenario', 'leader', '--port', '0'],
    { env },
  );
  const ended = once(demo, 'exit');
  let output = '';
  demo.stdout.setEncoding('utf8').on('data', (text: string) => (output += text));
  const waitForOutput = (words: RegExp): Promise<unknown> =>
    eventuallyPasses('the demo prints the words', () => expect(output).toMatch(words));
  const seat = (port?: string, init?: RequestInit): Promise<Response> =>
    fetch(`http://127.0.0.1:${port}/key/seat`, init);
  let ports: (string | undefined)[];
  try {
    await eventually('all three nodes run', () => output.match(/running on port/g)?.length === 3);
    await waitForOutput(/node1 \| this peer is the leader[^]*curl/);
    // Comments and single quotes do not work in every shell.
    expect(output).not.toMatch(/curl.*[#']/);
    ports = [1, 2, 3].map((n) => {
      const announcement = new RegExp(`node${n} \\| running on port (\\d+)`);
      return announcement.exec(output)?.[1];
    });
    const put = { method: 'PUT', headers: { 'content-type': 'application/json' }, body: '"Ada"' };
    expect((await seat(ports[0], put)).status).toBe(200);
    expect((await seat(ports[1], put)).status).toBe(503);
    demo.stdin.write('stop 1\n');
    await waitForOutput(/node[23] \| this peer is the leader/);
    demo.stdin.write('start 1\n');
    await waitForOutput(/node1 \| node[23] is the leader/);
    await eventually('node1 has the value', async () => (await seat(ports[0])).ok);
    const response = await seat(ports[0]);
    expect(await response.json()).toMatchObject({ value: 'Ada', nodeRole: 'follower' });
  } finally {
    demo.kill('SIGINT');
  }
  await ended;
  expect(demo.exitCode).toBe(0);
  for (const port of ports) await expect(seat(port)).rejects.toThrow();
});
