import { RumeurError } from '../src/model/base/errors.ts';
import { resolveCommand, STANDALONE, type CommandName } from './command-registry.ts';
import { PROGRAM_NAME } from './program-name.ts';
import { DEFAULT_CONFIG_FILE } from './find-default-config.ts';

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

/**
 * Options that take the next word as their value. The parser must not read that word as the config or the
 * command.
 */
const OPTIONS_WITH_VALUE: ReadonlySet<string> = new Set([
  '--url',
  '--token-file',
  // `--token` is not a real option, but users try it. Skipping its value keeps the secret token from being
  // parsed as a config name and printed in an error.
  '--token',
  '--fingerprint',
  '--ca-file',
  '--bucket',
  '--timeout',
  '--file',
  '--format',
  '--encoding',
  '--quoting',
  '--key',
  '--limit',
  '--context',
  '--ttl',
  '--wait',
  '--consistency',
  '--if-version',
  '--acks',
  '--idempotency-key',
  '--expires',
  '--address',
  '--grant',
  '--out',
  '--prefix',
  '--from-bucket',
  '--policy',
  '--on',
  '--label',
  '--shards',
  '--replicas',
  '--voters',
]);

interface Words {
  /** Indexes of the positional arguments. */
  readonly positions: readonly number[];
  readonly options: ReadonlySet<string>;
}

export function splitWords(argv: readonly string[]): Words {
  const positions: number[] = [];
  const options = new Set<string>();
  for (let at = 0; at < argv.length; at++) {
    const word = argv[at] ?? '';
    if (word === '--') {
      // Every word after `--` is positional.
      const remaining = range(at + 1, argv.length);
      return { positions: [...positions, ...remaining], options };
    }
    if (!word.startsWith('-') || word === '-') {
      positions.push(at);
    } else {
      const [name = word] = word.split('=');
      options.add(name);
      // Look up the whole word, because `--url=value` already contains its value.
      const takesNextWord = OPTIONS_WITH_VALUE.has(word);
      if (takesNextWord) at++;
    }
  }
  return { positions, options };
}

const range = (from: number, to: number): number[] => Array.from({ length: to - from }, (_, i) => from + i);

/** An invitation is a `rumeur://` or `rumeurs://` URL with a secret after `#`. */
export const containsInvitation = (word: string): boolean => /rumeurs?:\/\/[^#]*#/.test(word);

/**
 * Rejects a command line that contains an invitation in the wrong position. An invitation is allowed only as
 * the argument of `join`, or as the value passed to `set` or `publish`. In any other position, its secret
 * could be printed in an error message or sent unencrypted.
 */
function checkInvitation(argv: readonly string[], positions: readonly number[]): void {
  const positionals = positions.map((position) => argv[position] ?? '');
  const invitationAt = argv.findIndex(containsInvitation);
  if (invitationAt < 0) return;
  const index = positions.indexOf(invitationAt);
  // The form is `join <invitation>`.
  if (resolveCommand(positionals[index - 1] ?? '') === 'join') return;
  // The form is `set <key> <value>` or `publish <topic> <message>`.
  const command = resolveCommand(positionals[index - 2] ?? '');
  if (command === 'set' || command === 'publish') return;
  throw new RumeurError('ARGUMENT_INVALID', 'an invitation can only be passed to the "join" command', {
    hint: `the invitation is still valid; run ${PROGRAM_NAME} [config] join, and paste it`,
  });
}

/**
 * Extracts the config (the first word) and the command from the arguments.
 * @param defaultUrl the value of `RUMEUR_URL`
 * @param hasDefaultPeer whether a default config exists
 * @throws RumeurError `ARGUMENT_INVALID`
 */
export function parseArgv(
  argv: readonly string[],
  defaultUrl: string | undefined,
  hasDefaultPeer = false,
): Invocation {
  const { positions, options } = splitWords(argv);
  checkInvitation(argv, positions);
  const [firstAt = -1, secondAt = -1, thirdAt = -1] = positions;
  const first = argv[firstAt];
  const second = argv[secondAt];
  const third = argv[thirdAt];
  const wantsHelp = options.has('--help') || options.has('-h');
  if (first === undefined) {
    if (wantsHelp) return { kind: 'help', command: undefined };
    const wantsVersion = options.has('--version') || options.has('-V');
    return { kind: wantsVersion ? 'version' : 'usage' };
  }
  if (first === 'help') return resolveHelp(second);
  const command = resolveCommand(first);
  const commandAfterConfig = second === undefined ? undefined : resolveCommand(second);
  if (command !== undefined) {
    if (wantsHelp) return { kind: 'help', command };
    const withoutConfig: Invocation = {
      kind: 'run',
      config: undefined,
      command,
      rest: omitPositions(argv, [firstAt]),
    };
    if (!needsPeer(command, second) || options.has('--url')) return withoutConfig;
    const hasDefaultTarget = defaultUrl !== undefined || hasDefaultPeer;
    if (hasDefaultTarget && command !== 'start') return withoutConfig;

    if (commandAfterConfig === undefined) {
      // `join` creates a config.
      if (command === 'join') return withoutConfig;
      // `start` can read all its settings from the environment.
      if (command === 'start' && second === undefined) return withoutConfig;
      throw missingConfigError(command);
    }
    // A second command follows, so the first word is a config that has the name of a command.
  }
  if (second === undefined) {
    if (wantsHelp) return { kind: 'help', command: undefined };
    return options.has('--version') ? { kind: 'version' } : { kind: 'incomplete', word: first };
  }
  if (second === 'help') return resolveHelp(third);
  if (commandAfterConfig === undefined) return { kind: 'unknown', word: second };
  if (wantsHelp) return { kind: 'help', command: commandAfterConfig };
  if (STANDALONE.has(commandAfterConfig)) {
    const hint = [PROGRAM_NAME, ...omitPositions(argv, [firstAt])].join(' ');
    const message = `${commandAfterConfig} does not take a config (got ${JSON.stringify(first)})`;
    throw new RumeurError('ARGUMENT_INVALID', message, { hint });
  }
  if (options.has('--url')) {
    throw new RumeurError('ARGUMENT_INVALID', `cannot use both a config (${first}) and --url`, {
      hint: 'use only one of them',
    });
  }
  return {
    kind: 'run',
    config: first,
    command: commandAfterConfig,
    rest: omitPositions(argv, [firstAt, secondAt]),
  };
}

function needsPeer(command: CommandName, action: string | undefined): boolean {
  if (command === 'backup') return action !== 'verify' && action !== 'list';
  // With a second word, `reset` is the name of a config.
  if (command === 'reset') return action !== undefined;
  return !STANDALONE.has(command);
}

const omitPositions = (argv: readonly string[], positions: readonly number[]): string[] =>
  argv.filter((_, at) => !positions.includes(at));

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
