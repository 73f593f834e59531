import { Command, CommanderError } from 'commander';
import { RumeurError } from '../src/model/base/errors.ts';
import type { CommandModule, CommandUsage } from './command.ts';
import { listCommands, COMMAND_GROUPS, COMMANDS, STANDALONE, type CommandName } from './command-registry.ts';
import type { GlobalOptions } from './cli-session.ts';
import { colors } from './format/colors.ts';
import { PROGRAM_NAME } from './program-name.ts';
import type { OptionsOf } from '../src/contract/operations/operation-map.ts';
import { isUrl } from '../src/model/base/address-checks.ts';
import { checkPath } from '../src/config/check-path.ts';

export const GLOBAL_OPTIONS: NonNullable<CommandUsage['options']> = [
  [
    '--url <peer>',
    'a URL, host:port or port to use instead of a config; of several (comma-separated or repeated), the first that responds (env: RUMEUR_URL)',
    'repeated',
  ],
  [
    '--token-file <file>',
    "file with the token for a secure peer; not needed on the peer's own machine (env: RUMEUR_TOKEN_FILE)",
  ],
  [
    '--fingerprint <key>',
    'expected fingerprint of the peer or cluster at --url, verified before any data is sent (env: RUMEUR_FINGERPRINT)',
  ],
  [
    '--ca-file <file>',
    "verify the peer's certificate with this CA instead (default: the public CAs; env: RUMEUR_CA_FILE)",
  ],
  ['--bucket <name>'],
  ['--timeout <ms>', 'how long to wait for the connection and for each response (default: 10000)'],
  ['--json', 'print one JSON document, or one per line for streamed results'],
];

const OVERVIEW_FOOTER = `
Select a peer by its config (a path, a name in configs/, or none), or by --url.
Exit codes: 0 done, 1 not found, 2 bad input, 3 no peer, 4 refused, 5 timed out.
Run ${PROGRAM_NAME} help <command> for a command's options and examples.
`;

/** Commands that do not take `--bucket`. */
const WITHOUT_BUCKET: ReadonlySet<CommandName> = new Set([
  'invite',
  'join',
  'token',
  'console',
  'whoami',
  'addPeer',
  'removePeer',
  'getPeers',
  'buckets',
  'bucket',
  'publish',
  'subscribe',
  'voters',
  'fault',
  'wait',
]);

/** Commands that use a config but do not connect to a peer. */
const LOCAL: ReadonlySet<CommandName> = new Set(['start', 'fingerprint', 'reset']);

/** Whether the command accepts this global option. */
function acceptsOption(name: CommandName, flags: string): boolean {
  if (name === 'completion') return false;
  if (LOCAL.has(name) || STANDALONE.has(name)) return flags === '--json';
  if (flags.startsWith('--bucket')) return !WITHOUT_BUCKET.has(name);
  return true;
}

/** Lists the command's own options, and then the global options that it accepts. */
export function listOptions(name: CommandName, usage: CommandUsage): typeof GLOBAL_OPTIONS {
  const shared = GLOBAL_OPTIONS.filter(([flags]) => acceptsOption(name, flags));
  return [...(usage.options ?? []), ...shared];
}

interface HelpTexts {
  readonly getSummary: (name: CommandName) => string;
  readonly describeOption: (flags: string, text: string | undefined) => string;
}

/**
 * Loads the descriptions for the help text from the API's operation table. The table is imported on demand,
 * because only the help and the completion need it.
 */
export async function loadTexts(): Promise<HelpTexts> {
  const { OPERATIONS } = await import('../src/services/dispatcher.ts');
  const options = OPERATIONS.flatMap((operation) => Object.entries(operation.options));
  const replaceBackticks = (text = ''): string => text.replaceAll('`', '"');
  const commands: ReadonlyMap<string, { readonly summary?: string }> = new Map(listCommands());
  return {
    getSummary(name) {
      const operation = OPERATIONS.find((candidate) => candidate.name === name);
      return commands.get(name)?.summary ?? replaceBackticks(operation?.summary);
    },
    describeOption(flags, text) {
      if (text !== undefined) return text;
      const [flag] = flags.split(' ');
      for (const [name, { description }] of options) {
        if (flag === `--${name}`) return replaceBackticks(description);
      }
      return '';
    },
  };
}

/** Returns what precedes the command in its usage line. */
function getTargetPlaceholder(name: CommandName): string {
  if (LOCAL.has(name) || name === 'join') return '[config] ';
  if (STANDALONE.has(name)) return '';
  return '<config>|--url <peer> ';
}

/** Builds the parser of one command. If `texts` is given, the parser can also print the command's help. */
function buildParser(name: CommandName, { usage }: CommandModule, texts?: HelpTexts): Command {
  const placeholder = getTargetPlaceholder(name);
  const command = createSilentParser(`${PROGRAM_NAME} ${placeholder}${name}`);
  const unwrappedDetails = usage.details.replaceAll(/\n */g, ' ');
  command.description([texts?.getSummary(name), unwrappedDetails].join('\n\n'));
  const aliases: readonly string[] = COMMANDS[name].aliases;
  for (const [argument, text] of usage.arguments) command.argument(argument, text);
  for (const [flags, text, kind] of listOptions(name, usage)) {
    const option = command.createOption(flags, texts?.describeOption(flags, text));
    if (kind === 'repeated') {
      option.argParser((value, before: string[] | undefined) => [...(before ?? []), value]);
    }
    command.addOption(option);
  }
  const also = aliases.length === 0 ? '' : `\nAliases: ${aliases.join(', ')}\n`;
  const examples = usage.examples.map((example) => `  ${PROGRAM_NAME} ${example}`).join('\n');
  return command.addHelpText('after', `${also}\nExamples:\n${examples}`);
}

/** Creates a parser that throws instead of printing or exiting. */
export function createSilentParser(name?: string): Command {
  return new Command(name)
    .exitOverride()
    .configureOutput({ writeErr: () => undefined, writeOut: () => undefined })
    .helpOption('-h, --help', 'show this help');
}

export async function buildHelp(name: CommandName | undefined): Promise<string> {
  const texts = await loadTexts();
  if (name === undefined) return formatOverview(texts);
  const { command } = await COMMANDS[name].load();
  return renderHelp(buildParser(name, command, texts));
}

/** Width of the column of command names in the overview. */
const TERM_WIDTH = 29;

/** Lists the commands by group, each on one line with its aliases, arguments and summary. */
async function formatOverview(texts: HelpTexts): Promise<string> {
  const lines = [
    `${colors.bold('Usage:')} ${PROGRAM_NAME} <config> <command> [arguments] | --version`,
    'A peer-to-peer gossip database over Socket.IO.',
  ];
  for (const [group, heading] of Object.entries(COMMAND_GROUPS)) {
    lines.push('', colors.bold(`${heading}:`));
    const commands = listCommands().filter(([, entry]) => entry.group === group);
    for (const [name, { aliases, shortSummary, load }] of commands) {
      const { command } = await load();
      const names = [name, ...aliases].join('|');
      const argumentNames = command.usage.arguments.map(([argument]) => argument);
      const term = [names, ...argumentNames].join(' ');
      const summary = shortSummary ?? texts.getSummary(name);
      lines.push(`  ${term.padEnd(TERM_WIDTH)}  ${summary}`);
    }
  }
  return [...lines, OVERVIEW_FOOTER].join('\n');
}

/**
 * Renders the help as a string. Commander's `helpInformation` would omit the text added by `addHelpText`, so
 * this captures the output of `outputHelp` instead.
 */
function renderHelp(command: Command): string {
  let text = '';
  command
    .configureOutput({ writeOut: (part) => (text += part) })
    .configureHelp({ styleTitle: colors.bold })
    .outputHelp();
  return text;
}

/** Parses the words after the config and the command. @throws RumeurError `ARGUMENT_INVALID` */
export function parseCommand(
  name: CommandName,
  module: CommandModule,
  rest: readonly string[],
): { args: readonly (string | undefined)[]; options: Record<string, unknown>; globals: GlobalOptions } {
  const command = buildParser(name, module);
  parseOrExplain(command, rest, name);
  const options = command.opts<Record<string, unknown>>();
  rejectEmptyOptions(name, command);
  checkPaths(name, command);
  // Commander returns a variadic argument as a nested list.
  const args = (command.processedArgs as (string | undefined | string[])[]).flat();
  return { args, options, globals: parseGlobalOptions(options) };
}

/**
 * @param name the command, if the line has one
 * @throws RumeurError `ARGUMENT_INVALID`
 */
export function parseOrExplain(parser: Command, words: readonly string[], name?: CommandName): void {
  try {
    parser.parse(words, { from: 'user' });
  } catch (thrown) {
    if (!(thrown instanceof CommanderError)) throw thrown;
    throw toUsageError(name, parser, thrown);
  }
}

/**
 * Rejects options with an empty value, which usually comes from an unset shell variable. If accepted, an
 * empty value could silently select a default or match every key.
 */
function rejectEmptyOptions(name: CommandName, command: Command): void {
  const empty = command.options.find((option) => {
    const value: unknown = command.getOptionValue(option.attributeName());
    return Array.isArray(value) ? value.includes('') : value === '';
  });
  if (empty === undefined) return;
  throw new RumeurError('ARGUMENT_INVALID', `${name}: --${empty.name()} must not be empty`, {
    hint: 'check for an unset shell variable, or omit the option',
  });
}

/** The placeholders that stand for a path in the usage of a command. */
const PATH_PLACEHOLDER = /<(file|folder|path)>/;
/** The placeholders that stand for the path or the URL of a backup. */
const LOCATION_PLACEHOLDER = /<(location|source)>/;

function checkPaths(name: CommandName, command: Command): void {
  const check = (syntax: string, value: unknown): void => {
    if (typeof value !== 'string') return;
    const isLocalBackup = LOCATION_PLACEHOLDER.test(syntax) && !isUrl(value);
    const isPath = isLocalBackup || PATH_PLACEHOLDER.test(syntax);
    if (isPath) checkPath(value, `${name}: ${syntax}`, 'ARGUMENT_INVALID');
  };
  for (const option of command.options) check(option.flags, command.getOptionValue(option.attributeName()));
  for (const [index, argument] of command.registeredArguments.entries()) {
    check(`<${argument.name()}>`, command.processedArgs[index]);
  }
}

/** Commands whose arguments are never keys, values or ids. */
const WITHOUT_DATA_ARGUMENTS: ReadonlySet<CommandName> = new Set([
  'start',
  'import',
  'export',
  'restore',
  'invite',
  'join',
  'fingerprint',
  'console',
  'whoami',
  'addPeer',
  'getPeers',
  'buckets',
  'bucket',
  'status',
  'wait',
  'demo',
  'fault',
  'simulate',
  'completion',
]);

/** Matches `=value` in the text `'--option=value'`. */
const OPTION_VALUE = /(?<='--[\w-]+)=.*(?=')/g;

function toUsageError(name: CommandName | undefined, parser: Command, error: CommanderError): RumeurError {
  const subject = name === undefined ? '' : `${name}: `;
  // Commander reports a flag with a value, such as `--json=true`, as an unknown option.
  // eslint-disable-next-line rumeur/no-error-text -- Commander names the option only in its message.
  const flag = parser.options.find(({ long }) => error.message.startsWith(`error: unknown option '${long}=`));
  if (flag) {
    const message = `${subject}option '${flag.long}' does not take a value`;
    return new RumeurError('ARGUMENT_INVALID', message, { hint: `pass only ${flag.long}, or omit it` });
  }
  // Do not echo the value of an unknown option, which could be a secret (--token=...).
  const redacted = error.message.replace(OPTION_VALUE, '');
  const [first = '', suggestion = ''] = redacted.replace(/^error: /, '').split('\n');
  const suggested = /^\(Did you mean (.*)\?\)$/.exec(suggestion)?.[1];
  const hint = first.endsWith("'--token'")
    ? 'other users of this machine can see command-line arguments; save the token in a file and pass --token-file'
    : buildHint(name, error.code);
  return new RumeurError('ARGUMENT_INVALID', subject + first, {
    cause: error,
    hint: suggested === undefined ? hint : `did you mean ${suggested}? ${hint}`,
  });
}

function buildHint(name: CommandName | undefined, code: string): string {
  if (name === undefined) return `run ${PROGRAM_NAME} --help for usage`;
  const help = `run ${PROGRAM_NAME} help ${name} for usage`;
  if (WITHOUT_DATA_ARGUMENTS.has(name)) return help;
  if (code === 'commander.unknownOption') {
    return `${help}; put -- before a key, value or id that starts with a dash`;
  }
  if (code === 'commander.excessArguments') {
    return `quote a key or value that contains spaces; ${help}`;
  }
  return help;
}

const DEFAULT_TIMEOUT_MS = 10_000;
const MAX_TIMEOUT_MS = 3_600_000;

const asString = (value: unknown): string | undefined => (typeof value === 'string' ? value : undefined);

function parseGlobalOptions(options: Readonly<Record<string, unknown>>): GlobalOptions {
  const { timeout, bucket, url, json, consistency, tokenFile, fingerprint, caFile } = options;
  const timeoutMs = timeout === undefined ? DEFAULT_TIMEOUT_MS : Number(timeout);
  if (!Number.isInteger(timeoutMs) || timeoutMs < 1 || timeoutMs > MAX_TIMEOUT_MS) {
    throw new RumeurError(
      'ARGUMENT_INVALID',
      `--timeout must be a number of milliseconds, got ${JSON.stringify(timeout)}`,
      {
        hint: 'use an integer from 1 to 3600000, such as --timeout 30000',
      },
    );
  }
  return {
    json: json === true,
    bucket: asString(bucket),
    url: Array.isArray(url) ? url.join() : undefined,
    tokenFile: asString(tokenFile),
    fingerprint: asString(fingerprint),
    caFile: asString(caFile),
    timeoutMs,
    consistency: asString(consistency) as OptionsOf<'get'>['consistency'],
  };
}
