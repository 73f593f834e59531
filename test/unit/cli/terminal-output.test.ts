import { afterEach, expect, jest, test } from '@jest/globals';
import { print, printDiagnostic, printValue } from '../../../cli/output.ts';

const { isTTY, fd } = process.stdout;

afterEach(() => {
  jest.restoreAllMocks();
  Object.assign(process.stdout, { isTTY, fd });
});

async function capture(isTerminal: boolean, write: () => unknown): Promise<string> {
  // Without a descriptor, the output goes through `write` even if stdout is a file.
  Object.assign(process.stdout, { isTTY: isTerminal, fd: undefined });
  let output = '';
  for (const stream of [process.stdout, process.stderr]) {
    jest.spyOn(stream, 'write').mockImplementation((text) => {
      output += String(text);
      return true;
    });
  }
  await write();
  return output;
}

const CONTROLS = 'a\x1b]0;title\x07\x9b2J\x1b[8m\rb';
const ESCAPED = String.raw`a\u001b]0;title\u0007\u009b2J\u001b[8m\u000db`;
const RED = '\x1b[31m';

test('on a terminal, a result keeps only its layout and its colours', async () => {
  expect(await capture(true, () => print(`${RED}${CONTROLS}\t\r\n`))).toBe(`${RED}${ESCAPED}\t\r\n`);
});

test('on a terminal, a value cannot select a colour', async () => {
  expect(await capture(true, () => printValue(RED))).toBe(String.raw`\u001b[31m`);
});

test('a pipe gets a value unchanged', async () => {
  expect(await capture(false, () => printValue(CONTROLS))).toBe(CONTROLS);
});

test('a diagnostic is always escaped', async () => {
  expect(await capture(false, () => printDiagnostic(CONTROLS))).toBe(`${ESCAPED}\n`);
});
