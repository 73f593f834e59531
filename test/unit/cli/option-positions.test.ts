import { describe, expect, test } from '@jest/globals';
import { Option } from 'commander';
import { parseArgv } from '../../../cli/argv.ts';
import { GLOBAL_OPTIONS, listOptions, parseCommand } from '../../../cli/command-parser-and-help.ts';
import { COMMANDS, type CommandName, listCommands, STANDALONE } from '../../../cli/command-registry.ts';

/** Parses a line as `main` does. */
async function parse(argv: readonly string[]) {
  const invocation = await parseArgv(argv, undefined);
  if (invocation.kind !== 'run') throw new Error(`${argv.join(' ')} gives ${JSON.stringify(invocation)}`);
  const { config, command, rest } = invocation;
  const module = (await COMMANDS[command].load()).command;
  return { config, command, ...parseCommand(command, module, rest) };
}

async function loadSyntax(name: CommandName) {
  const { usage } = (await COMMANDS[name].load()).command;
  const options = listOptions(name, usage).map(([flags]) => new Option(flags));
  const args = usage.arguments.map((_, index) => `argument${index}`);
  return { name, options, args };
}

const SYNTAXES = await Promise.all(listCommands().map(([name]) => loadSyntax(name)));
const ALL_OPTIONS = SYNTAXES.flatMap(({ options }) => options);
const DISTINCT_OPTIONS = [...new Map(ALL_OPTIONS.map((option) => [option.long, option])).values()];

/** An option's value may look like a number, a command or another option. */
function listSpellings({ long = '', required }: Option): string[][] {
  if (!required) return [[long]];
  if (long === '--timeout') return [[long, '30']];
  return [[long, '30'], [long, '-5'], [long, 'keys'], [long, '--help'], [long, '--'], [`${long}=keys`]];
}

function insertEverywhere(words: readonly string[], inserted: readonly string[]): string[][] {
  return Array.from({ length: words.length + 1 }, (_, at) => words.toSpliced(at, 0, ...inserted));
}

describe.each(SYNTAXES)('$name', ({ name, options, args }) => {
  const getConfig = (option: Option) => (STANDALONE.has(name) || option.long === '--url' ? [] : ['config1']);

  test('accepts each of its options at every position', async () => {
    const module = (await COMMANDS[name].load()).command;
    for (const option of options) {
      const config = getConfig(option);
      // One command is enough to try every spelling of a shared option.
      const isShared = GLOBAL_OPTIONS.some(([flags]) => flags === option.flags);
      const count = isShared && name !== 'get' ? 1 : Infinity;
      for (const spelling of listSpellings(option).slice(0, count)) {
        const parsed = parseCommand(name, module, [...args, ...spelling]);
        expect(parsed.options).toHaveProperty(option.attributeName());
        for (const argv of insertEverywhere([...config, name, ...args], spelling)) {
          expect(await parse(argv)).toEqual({ config: config[0], command: name, ...parsed });
        }
      }
    }
  });

  test('names an option that only other commands have', async () => {
    const foreign = DISTINCT_OPTIONS.filter(({ long }) => !options.some((own) => own.long === long));
    const samples = Map.groupBy(foreign, ({ required }) => required).values();
    for (const option of samples.flatMap((similar) => similar.slice(-1))) {
      const [spelling = []] = listSpellings(option);
      for (const argv of insertEverywhere([...getConfig(option), name, ...args], spelling)) {
        await expect(parse(argv)).rejects.toThrow(`${name}: unknown option '${option.long}'`);
      }
    }
  });
});

test('an option takes a value in all commands or in none, because it may precede the command', () => {
  const withValue = new Set(ALL_OPTIONS.filter(({ required }) => required).map(({ long }) => long));
  expect(ALL_OPTIONS.filter(({ long, required }) => !required && withValue.has(long))).toEqual([]);
});

test.each([
  ['config1 --buckt b get k', "unknown option '--buckt'", 'did you mean --bucket?'],
  ['--usess 30 config1 invite', "unknown option '--usess'", 'did you mean --uses?'],
  ['--token secret config1 get k', "unknown option '--token'", 'pass --token-file'],
  ['config1 --token=secret get k', "unknown option '--token'", 'pass --token-file'],
  ['config1 --json=true get k', "option '--json' does not take a value", 'pass only --json'],
  ['config1 get k --json=true', "get: option '--json' does not take a value", 'pass only --json'],
  ['config1 -hello get k', "unknown option '-hello'", 'rumeur --help'],
  ['config1 --bucket', "option '--bucket <name>' argument missing", 'rumeur --help'],
  ['config1 get k --bucket', "get: option '--bucket <name>' argument missing", 'help get'],
  ['config1 get k --uses', "get: unknown option '--uses'", 'help get'],
  ['config1 set k -hello', "set: unknown option '-hello'", 'put -- before'],
  ['config1 --bucket keys invite', "invite: unknown option '--bucket'", 'help invite'],
])('%s names the cause', async (line, message, hint) => {
  await expect(parse(line.split(' '))).rejects.toMatchObject({
    code: 'ARGUMENT_INVALID',
    message,
    hint: expect.stringContaining(hint),
  });
});

test('names a mistyped command after an option with a value', async () => {
  const invocation = await parseArgv(['config1', '--uses', '30', 'invtie'], undefined);
  expect(invocation).toEqual({ kind: 'unknown', word: 'invtie' });
});

describe('an invitation', () => {
  const invitation = 'rumeur://host:3001#secret';
  const parseLine = (line: string) => parse(line.replaceAll('INVITATION', invitation).split(' '));

  test.each(['join INVITATION', 'c --merge join INVITATION', 'c set k --tags t INVITATION'])(
    'is accepted in %s',
    async (line) => {
      expect((await parseLine(line)).args).toContain(invitation);
    },
  );

  test.each([
    'INVITATION',
    'c INVITATION',
    'c get INVITATION',
    'c get --unknown INVITATION',
    'c set k --tags INVITATION',
    'c set k INVITATION --tags INVITATION',
    'c join -INVITATION',
    '--url INVITATION join',
  ])('is refused in %s', async (line) => {
    await expect(parseLine(line)).rejects.toThrow('an invitation can only be passed');
  });
});
