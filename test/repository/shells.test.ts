import { expect, test } from '@jest/globals';
import { COMMANDS } from '../../cli/command-registry.ts';
import { parseSteps } from '../tools/doc-steps.ts';
import { type MarkdownPage, parseCodeBlocks, readPage, readPages } from '../tools/markdown.ts';

/** Plain words and quoted placeholders mean the same in bash, zsh, PowerShell 5.1 and cmd.exe. */
const PORTABLE_COMMAND = /^(node|npm)( [\w./:-]+| "<\w+>")+$/;
/** PowerShell can drop the `--`, and npm then takes the option as its own. */
const OPTION_THROUGH_NPM = /^npm .* -- (.* )?-/;

const listCommands = (page: MarkdownPage): string[] =>
  parseCodeBlocks(page)
    .filter(({ language }) => language === 'sh' || language === 'bash')
    .flatMap(({ text }) => text.split('\n'));

test.each(['README.md', 'docs/getting-started.md'])('the commands of %s work in every shell', (path) => {
  const commands = listCommands(readPage(path));
  expect(commands.length).toBeGreaterThan(5);
  expect(commands.filter((command) => !PORTABLE_COMMAND.test(command))).toEqual([]);
  expect(commands.filter((command) => OPTION_THROUGH_NPM.test(command))).toEqual([]);
});

test.each(['docs/tour.md', 'docs/tour.fr.md'])('the commands of %s have no comments', (path) => {
  expect(listCommands(readPage(path)).filter((command) => command.includes('#'))).toEqual([]);
});

test('each guide with commands links to the note on shells, once', () => {
  const guides = readPages().filter(
    (page) => page.path.startsWith('docs/guides/') && listCommands(page).length > 0,
  );
  const silent = guides.filter(({ text }) => text.match(/getting-started\.md#shells/g)?.length !== 1);
  expect(silent.map(({ path }) => path)).toEqual([]);
  expect(readPage('docs/getting-started.md').text).toMatch(/interactivecomments.*Git Bash/);
});

test('the help uses single quotes, which cmd.exe does not know, only around JSON', async () => {
  const modules = await Promise.all(Object.values(COMMANDS).map(({ load }) => load()));
  const examples = modules.flatMap(({ command }) => command.usage.examples);
  expect(examples.filter((example) => / '[^{]/.test(example))).toEqual([]);
});

test.each(['```text\nOK\n4.2\n```', 'This prints `OK` and `4.2`. Then run `stop`.'])(
  'the output %j has one entry for each command above it',
  (output) => {
    const steps = parseSteps('```sh\nset\nget\n```\n\n' + output);
    expect(steps.map(({ prints }) => prints)).toEqual(['OK', '4.2']);
    expect(() => parseSteps('```sh\nset\nget\nget\n```\n\n' + output)).toThrow('3 commands');
  },
);
