import { RumeurError } from '../src/model/base/errors.js';
import { resolveCommand, STANDALONE, type CommandName } from './command-registry.js';
import { PROGRAM_NAME } from './program-name.js';
import { DEFAULT_CONFIG_FILE } from './default-config.js';

/** What a command line asks for, before the command's own arguments are looked at. */
export type Invocation =
  | { readonly kind: 'usage' }
  | { readonly kind: 'version' }
  | { readonly kind: 'help'; readonly command: CommandName | undefined }
  | { readonly kind: 'unknown'; readonly word: string }
  /** One word that is no command: a config without a command, or a mistyped command. */
  | { readonly kind: 'incomplete'; readonly word: string }
  | {
      readonly kind: 'run';
      /** `undefined`: the peer is named by `--url` or the environment, or is the usual one. */
      readonly config: string | undefined;
      readonly command: CommandName;
      /** The command's arguments and all options. */
      readonly rest: readonly string[];
    };

/** Options whose value is the next word, so that it is not taken for the config or the command. */
const OPTIONS_WITH_VALUE: ReadonlySet<string> = new Set([
  '--url',
  '--token-file',
  // There is none such, but people try it: taken for a config, the token would be quoted in an error.
  '--token',
  '--fingerprint',
  '--ca-file',
  '--bucket',
  '--timeout',
  '--file',
  '--format',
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
]);

interface Words {
  /** Where the words stand that are no options. */
  readonly positions: readonly number[];
  readonly options: ReadonlySet<string>;
}

function splitWords(argv: readonly string[]): Words {
  const positions: number[] = [];
  const options = new Set<string>();
  for (let at = 0; at < argv.length; at++) {
    const word = argv[at] ?? '';
    if (word === '--') return { positions: [...positions, ...range(at + 1, argv.length)], options };
    if (!word.startsWith('-') || word === '-') positions.push(at);
    else {
      options.add(word.split('=', 1)[0] ?? word);
      if (OPTIONS_WITH_VALUE.has(word)) at++;
    }
  }
  return { positions, options };
}

const range = (from: number, to: number): number[] => Array.from({ length: to - from }, (_, i) => from + i);

export const containsInvitation = (word: string): boolean => /rumeurs?:\/\/[^#]*#/.test(word);

/** Anywhere but after `join`, or as a value, an invitation would be quoted in an error, or sent in the clear. */
function checkInvitation(argv: readonly string[], positions: readonly number[]): void {
  const at = argv.findIndex(containsInvitation);
  if (at < 0) return;
  const before = (words: number): CommandName | undefined =>
    resolveCommand(argv[positions[positions.indexOf(at) - words] ?? -1] ?? '');
  if (before(1) === 'join' || before(2) === 'set' || before(2) === 'publish') return;
  throw new RumeurError('ARGUMENT_INVALID', 'an invitation goes after join', {
    hint: `${PROGRAM_NAME} [config] join <invitation>: it is still good`,
  });
}

/**
 * Takes the config, which comes first, and the command out of the arguments.
 * @param defaultUrl `RUMEUR_URL` of the environment
 * @param hasUsualPeer whether there is a config that need not be named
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
  const [first, second, third] = [argv[firstAt], argv[secondAt], argv[thirdAt]];
  const wantsHelp = options.has('--help') || options.has('-h');
  if (first === undefined) {
    if (wantsHelp) return { kind: 'help', command: undefined };
    return { kind: options.has('--version') || options.has('-V') ? 'version' : 'usage' };
  }
  if (first === 'help') return resolveHelp(second);
  const command = resolveCommand(first);
  const commandAfterConfig = second === undefined ? undefined : resolveCommand(second);
  if (command !== undefined && wantsHelp) return { kind: 'help', command };
  if (command !== undefined && STANDALONE.has(command)) {
    return { kind: 'run', config: undefined, command, rest: omitPositions(argv, [firstAt]) };
  }
  const isNamed =
    options.has('--url') || ((defaultUrl !== undefined || hasDefaultPeer) && command !== 'start');
  if (command !== undefined && (isNamed || commandAfterConfig === undefined)) {
    // All that `start` needs may stand in the environment, and `join` makes a config.
    const needsNone = command === 'join' || (command === 'start' && second === undefined);
    if (!isNamed && !needsNone) throw missingConfigError(command);
    return { kind: 'run', config: undefined, command, rest: omitPositions(argv, [firstAt]) };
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
    const message = `${commandAfterConfig} is about no peer, and takes no config (${JSON.stringify(first)})`;
    throw new RumeurError('ARGUMENT_INVALID', message, { hint });
  }
  if (options.has('--url')) {
    throw new RumeurError('ARGUMENT_INVALID', `both a config (${first}) and --url name the peer`, {
      hint: 'leave out one of the two',
    });
  }
  return {
    kind: 'run',
    config: first,
    command: commandAfterConfig,
    rest: omitPositions(argv, [firstAt, secondAt]),
  };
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
      ? `the config comes first: ${PROGRAM_NAME} config1 start`
      : `the config comes first: ${PROGRAM_NAME} config1 ${command} ...; or name a peer with --url http://127.0.0.1:3001; or go where join has written ${DEFAULT_CONFIG_FILE}`;
  return new RumeurError('ARGUMENT_INVALID', `no config before the command ${command}`, { hint });
}
