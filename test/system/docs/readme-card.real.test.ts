/**
 * Runs the README's four peers and its program, on free ports. readme.test.ts runs every page with the ports
 * that it names, which takes minutes.
 */
import { afterAll, beforeAll, expect, jest, test } from '@jest/globals';
import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, readFileSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { type DocStep, matchesDocumentedOutput, parseSteps } from '../../tools/doc-steps.ts';
import { eventually, eventuallyPasses } from '../../tools/eventually.ts';
import { readPage, ROOT } from '../../tools/markdown.ts';
import { PeerFixture } from '../../tools/peer-fixture.ts';
import { findFreePorts } from '../../tools/ports.ts';
import { cli, CLI, NODE } from '../../tools/test-peer.ts';

jest.setTimeout(120_000);

const CONFIGS = ['config1.json', 'config2.json', 'config3.json', 'config4.json'];
const FIRST_PORT = 3001;
const SECTIONS = readPage('README.md').text.split(/^## /m);

const fixture = new PeerFixture();
const cwd = fixture.folder;
let ports: number[];

const replacePorts = (text: string): string =>
  text.replace(/\b300\d\b/g, (port) => String(ports[Number(port) - FIRST_PORT]));

function parseSection(title: string): DocStep[] {
  const section = SECTIONS.find((text) => text.startsWith(`${title}\n`));
  if (section === undefined) throw new Error(`the README has no section '${title}'`);
  return parseSteps(section);
}

beforeAll(async () => {
  // The program opens one more peer.
  ports = await findFreePorts(CONFIGS.length + 1);
  for (const name of CONFIGS) {
    fixture.write(name, replacePorts(readFileSync(join(ROOT, 'configs', name), 'utf8')));
  }
  mkdirSync(join(cwd, 'node_modules'));
  symlinkSync(ROOT, join(cwd, 'node_modules/rumeur'), 'junction');
});
afterAll(() => fixture.close());

async function startPeer(args: readonly string[]): Promise<void> {
  const child = spawn(NODE, [CLI, ...args], { cwd });
  const closed = once(child, 'close');
  fixture.track({ close: async () => child.kill('SIGKILL') && closed });
  let output = '';
  for (const stream of [child.stdout, child.stderr]) stream.on('data', (chunk) => (output += String(chunk)));
  const isSettled = (): boolean => /^ready /m.test(output) || child.exitCode !== null;
  await eventually('the peer has started or failed', isSettled, { withinMs: 60_000 });
  expect(output).toMatch(/^ready /m);
}

/** Repeats the command, because its output may depend on a link or a write that is still on its way. */
function expectOutput(args: readonly string[], prints = ''): Promise<unknown> {
  return eventuallyPasses(`the command prints '${prints}'`, async () => {
    const { code, stdout, stderr } = await cli(args, { cwd });
    const isDocumented = code === 0 && matchesDocumentedOutput(stdout, prints);
    if (!isDocumented) throw new Error(`exit code ${code}: ${stdout}${stderr}`);
  });
}

test.each(parseSection('Run three peers'))('$text', async ({ text, prints }) => {
  const args = replacePorts(text).replace('node cli.js ', '').split(' ');
  if (args.at(-1) === 'start') await startPeer(args);
  else await expectOutput(args, prints);
});

test.each(parseSection('Embed a peer'))('the program prints its comments, and exits', async (step) => {
  const program = fixture.write('program.mjs', replacePorts(step.text));
  const { stdout } = await promisify(execFile)(NODE, [program], { cwd, timeout: 60_000 });
  expect(stdout.trimEnd()).toBe(step.prints);
});
