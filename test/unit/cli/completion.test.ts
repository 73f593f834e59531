import { afterEach, expect, jest, test } from '@jest/globals';
import { listCommands } from '../../../cli/command-registry.ts';
import { printCandidates } from '../../../cli/print-candidates.ts';

afterEach(() => {
  jest.restoreAllMocks();
});

async function complete(line: string): Promise<string[]> {
  const lines: string[] = [];
  jest.spyOn(console, 'log').mockImplementation((text: string) => {
    lines.push(text);
  });
  await printCandidates(line.split(' '));
  expect(lines.pop()).toBe(':0');
  return lines.map((text) => text.replace(/\t.*/, ''));
}

test.each([
  ['config1', ['config1.json']],
  ['imp', ['import']],
  ['config1.json imp', ['import']],
  ['config1 simu', []],
  ['--url 3001 imp', ['import']],
  ['--token-file imp', []],
  ['config1 --uses 30 inv', ['invalidate', 'invite']],
  ['config1 --uses 30 invite --exp', ['--expires']],
  ['--url 3001 token ', ['create', 'list', 'revoke']],
  ['config1 import a --format ', ['ndjson', 'json', 'csv', 'tsv']],
  ['--json config1 help imp', ['import']],
  ['config1 ls --li', ['--limit']],
  ['config1 token --json ', ['create', 'list', 'revoke']],
  ['config1 token create ', []],
  ['config1 import a --format t', ['tsv']],
  ['config1 get a --consistency=s', ['stale']],
  ['config1 start --u', []],
])('completes %j', async (line, expected) => {
  expect(await complete(line)).toEqual(expected);
});

test('offers every command, and the actions of each', async () => {
  const names = await complete('');
  for (const [name, { load }] of listCommands()) {
    expect(names).toContain(name);
    const { usage } = (await load()).command;
    if (usage.arguments[0]?.[0] === '<action>') expect(await complete(`${name} `)).not.toEqual([]);
  }
});
