/**
 * Separates the operands of a command line from its options, before the command is known. An option may precede
 * the config and the command, so Commander needs its definition to know whether the next word is its value.
 */
import { type Command, CommanderError, Option, type ParseOptionsResult } from 'commander';
import { createSilentParser, GLOBAL_OPTIONS, parseOrExplain } from './command-parser-and-help.ts';
import { COMMANDS, type CommandName, listCommands, resolveCommand } from './command-registry.ts';

interface Words extends ParseOptionsResult {
  readonly options: { readonly help?: true; readonly version?: true; readonly url?: string };
  /** Returns the line without its first `count` operands. */
  omitOperands(count: number): string[];
  /** @throws RumeurError `ARGUMENT_INVALID` if no command has an option of the line, or its value is missing */
  checkOptions(): void;
}

/** Commander would read a word such as `-hello` as a group of short flags, so it gets only the long ones. */
const LONG_FLAGS: ReadonlyMap<string, string> = new Map([
  ['-h', '--help'],
  ['-V', '--version'],
]);

/** Loads only as many commands as are needed to know the options of the line. */
export async function splitWords(argv: readonly string[]): Promise<Words> {
  const withSharedOptions = await splitWithOptionsOf([], argv);
  if (withSharedOptions.unknown.length === 0) return withSharedOptions;
  const namedCommands = argv.flatMap((word) => resolveCommand(word) ?? []);
  const withOwnOptions = await splitWithOptionsOf(namedCommands, argv);
  if (withOwnOptions.unknown.length === 0) return withOwnOptions;
  // The line is wrong. The options of all commands show whether the command or an option is the cause.
  const allCommands = listCommands().map(([name]) => name);
  return splitWithOptionsOf(allCommands, argv);
}

async function splitWithOptionsOf(names: readonly CommandName[], argv: readonly string[]): Promise<Words> {
  const modules = await Promise.all(names.map((name) => COMMANDS[name].load()));
  const ownOptions = modules.flatMap(({ command }) => command.usage.options ?? []);
  const allFlags = [...GLOBAL_OPTIONS, ...ownOptions].map(([flags]) => flags);
  const createParser = (): Command => buildParser(['--help', '--version', ...allFlags]);
  const words = argv.map((word) => LONG_FLAGS.get(word) ?? word);
  const parser = createParser();
  return {
    ...parseUnfinished(parser, words),
    options: parser.opts(),
    omitOperands(count) {
      const positions = locateOperands(createParser(), words, count);
      return argv.filter((_, at) => !positions.includes(at));
    },
    checkOptions: () => parseOrExplain(createParser(), words),
  };
}

function buildParser(allFlags: readonly string[]): Command {
  const parser = createSilentParser().helpOption(false).allowExcessArguments();
  const options = allFlags.map((flags) => new Option(flags));
  const distinct = new Map(options.map((option) => [option.long, option]));
  for (const option of distinct.values()) parser.addOption(option);
  return parser;
}

/** Ignores a last option that lacks its value. The command's parser reports it, and the shell completes it. */
function parseUnfinished(parser: Command, words: string[]): ParseOptionsResult {
  try {
    return parser.parseOptions(words);
  } catch (thrown) {
    if (!(thrown instanceof CommanderError)) throw thrown;
    return parser.parseOptions(words.slice(0, -1));
  }
}

function locateOperands(parser: Command, words: string[], count: number): number[] {
  // In this mode, Commander stops at the first operand, and returns it with all the words that follow.
  parser.passThroughOptions();
  const positions: number[] = [];
  let rest = words;
  while (positions.length < count) {
    const { operands } = parser.parseOptions(rest);
    positions.push(words.length - operands.length);
    rest = operands.slice(1);
  }
  return positions;
}
