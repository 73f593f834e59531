import type { ParseOptionsResult } from 'commander';
import { RumeurError } from '../src/model/base/errors.ts';
import { resolveCommand, STANDALONE, type CommandName } from './command-registry.ts';
import { PROGRAM_NAME } from './program-name.ts';
import { DEFAULT_CONFIG_FILE } from './find-default-config.ts';
import { splitWords } from './split-words.ts';
import { quoteArgument } from '../src/model/base/quote-argument.ts';

/** The parsed command line, before the command's own arguments are validated. */
export type Invocation =
  | { readonly kind: 'usage' }
  | { readonly kind: 'version' }
  | { readonly kind: 'help'; readonly command: CommandName | undefined }
  | { readonly kind: 'unknown'; readonly word: string }
  /** A single word that is not a command: either a config without a command, or a mistyped command. */
  | { readonly kind: 'incomplete'; readonly word: string }
  | {
      readonly kind: 'run';
      /**
       * The config argument. It is `undefined` if the peer is selected by `--url`, the environment or the
       * default config.
       */
      readonly config: string | undefined;
      readonly command: CommandName;
      /** The command's arguments and all options. */
      readonly rest: readonly string[];
    };

/** An invitation is a `rumeur://` or `rumeurs://` URL with a secret after `#`. */
export const containsInvitation = (word: string): boolean => /rumeurs?:\/\/[^#]*#/.test(word);

/**
 * Rejects a command line that contains an invitation in the wrong position. An invitation is allowed only as
 * the argument of `join`, or as the value passed to `set` or `publish`. In any other position, its secret
 * could be printed in an error message or sent unencrypted.
 */
function checkInvitation(argv: readonly string[], { operands, unknown }: ParseOptionsResult): void {
  const count = argv.filter(containsInvitation).length;
  if (count === 0) return;
  const positionals = [...operands, ...unknown.filter((word) => !word.startsWith('-'))];
  const isInOption = positionals.filter(containsInvitation).length < count;
  if (!isInOption && isPlaceForInvitation(positionals, positionals.findIndex(containsInvitation))) return;
  throw new RumeurError('ARGUMENT_INVALID', 'an invitation can only be passed to the "join" command', {
    hint: `the invitation is still valid; run ${PROGRAM_NAME} [config] join, and paste it`,
  });
}

function isPlaceForInvitation(positionals: readonly string[], index: number): boolean {
  // The form is `join <invitation>`.
  if (resolveCommand(positionals[index - 1] ?? '') === 'join') return true;
  // The form is `set <key> <value>` or `publish <topic> <message>`.
  const command = resolveCommand(positionals[index - 2] ?? '');
  return command === 'set' || command === 'publish';
}

/**
 * Takes the config (the first operand) and the command off the arguments.
 * @param defaultUrl the value of `RUMEUR_URL`
 * @param hasDefaultPeer whether a default config exists
 * @throws RumeurError `ARGUMENT_INVALID`
 */
export async function parseArgv(
  argv: readonly string[],
  defaultUrl: string | undefined,
  hasDefaultPeer = false,
): Promise<Invocation> {
  const words = await splitWords(argv);
  checkInvitation(argv, words);
  const { options } = words;
  const [first, second, third] = words.operands;
  if (first === 'help') return resolveHelp(second);
  const command = resolveCommand(first ?? '');
  const commandAfterConfig = resolveCommand(second ?? '');
  if (command !== undefined) {
    if (options.help) return { kind: 'help', command };
    const rest = words.omitOperands(1);
    const withoutConfig: Invocation = { kind: 'run', config: undefined, command, rest };
    if (!needsPeer(command, second) || options.url !== undefined) return withoutConfig;
    const hasDefaultTarget = defaultUrl !== undefined || hasDefaultPeer;
    if (hasDefaultTarget && command !== 'start') return withoutConfig;

    if (commandAfterConfig === undefined) {
      // `join` creates a config.
      if (command === 'join') return withoutConfig;
      // `start` can read all its settings from the environment.
      if (command === 'start' && second === undefined) return withoutConfig;
      // A wrong option may be a mistyped `--url`.
      words.checkOptions();
      throw missingConfigError(command);
    }
    // A second command follows, so the first word is a config that has the name of a command.
  }
  if (first === undefined || second === undefined) {
    if (options.help) return { kind: 'help', command: undefined };
    // An unknown option hides the operands that follow it.
    words.checkOptions();
    if (options.version) return { kind: 'version' };
    return first === undefined ? { kind: 'usage' } : { kind: 'incomplete', word: first };
  }
  if (second === 'help') return resolveHelp(third);
  if (commandAfterConfig === undefined) return { kind: 'unknown', word: second };
  if (options.help) return { kind: 'help', command: commandAfterConfig };
  if (STANDALONE.has(commandAfterConfig)) {
    const hint = [PROGRAM_NAME, ...words.omitOperands(1).map(quoteArgument)].join(' ');
    const message = `${commandAfterConfig} does not take a config (got ${JSON.stringify(first)})`;
    throw new RumeurError('ARGUMENT_INVALID', message, { hint });
  }
  if (options.url !== undefined) {
    throw new RumeurError('ARGUMENT_INVALID', `cannot use both a config (${first}) and --url`, {
      hint: 'use only one of them',
    });
  }
  return { kind: 'run', config: first, command: commandAfterConfig, rest: words.omitOperands(2) };
}

function needsPeer(command: CommandName, action: string | undefined): boolean {
  if (command === 'backup') return action !== 'verify' && action !== 'list';
  // With a second word, `reset` is the name of a config.
  if (command === 'reset') return action !== undefined;
  return !STANDALONE.has(command);
}

function resolveHelp(word: string | undefined): Invocation {
  if (word === undefined) return { kind: 'help', command: undefined };
  const command = resolveCommand(word);
  return command === undefined ? { kind: 'unknown', word } : { kind: 'help', command };
}

function missingConfigError(command: CommandName): RumeurError {
  const hint =
    command === 'start'
      ? `put the config first: ${PROGRAM_NAME} config1 start`
      : `put the config first (${PROGRAM_NAME} config1 ${command} ...), pass --url http://127.0.0.1:3001, or run this in a directory that contains ${DEFAULT_CONFIG_FILE}`;
  return new RumeurError('ARGUMENT_INVALID', `missing config before the command "${command}"`, { hint });
}
