import { Command, CommanderError } from 'commander';
import { RumeurError } from '../src/model/base/errors.js';
import type { CommandModule, CommandUsage } from './command.js';
import { listCommands, COMMANDS, STANDALONE, type CommandName } from './command-registry.js';
import type { GlobalOptions } from './session.js';
import { PROGRAM_NAME } from './program-name.js';

const GLOBAL_OPTIONS: NonNullable<CommandUsage['options']> = [
  ['--url <peer>', 'reach the peer at this URL, host:port or port instead of that of a config'],
  ['--token-file <file>', 'with the token for a secure peer; on its own machine none is needed'],
  ['--fingerprint <key>', 'what the peer at --url has to prove before anything is sent'],
  ['--ca-file <file>', 'or the CA of its certificate (default: the public ones)'],
  ['--bucket <name>'],
  ['--timeout <ms>', 'how long to wait for the connection and for each answer (default: 10000)'],
  ['--json', 'print one JSON document, or one a line where results come as a stream'],
];

const AFTER_HELP = `
The config comes first: a path, or the name of a file in configs/ under the working
directory or beside cli.js, with or without .json. Without one, rumeur.json in the working
directory is meant, or the peer that the environment describes. RUMEUR_URL,
RUMEUR_TOKEN_FILE, RUMEUR_FINGERPRINT and RUMEUR_CA_FILE do what their options do.

Examples:
  ${PROGRAM_NAME} demo
  ${PROGRAM_NAME} config1 start
  ${PROGRAM_NAME} config1 set Ville Lyon
  ${PROGRAM_NAME} config2 get Ville
  ${PROGRAM_NAME} --url localhost:3003 keys
  ${PROGRAM_NAME} config1 import data.ndjson

Exit codes: 0 done, 1 not found, 2 wrong usage or config, 3 peer not reachable,
4 refused, 5 timed out.`;

/** Commands that are about no bucket, or always about all of them. */
const WITHOUT_BUCKET: ReadonlySet<CommandName> = new Set([
  'invite',
  'join',
  'token',
  'whoami',
  'addPeer',
  'removePeer',
  'getPeers',
  'buckets',
  'publish',
  'subscribe',
  'voters',
  'fault',
  'wait',
]);

/** Commands that go by a config, and call no peer. */
const LOCAL: ReadonlySet<CommandName> = new Set(['start', 'fingerprint']);

/** Whether commands take the global option of this name at all. */
function acceptsOption(name: CommandName, flags: string): boolean {
  if (LOCAL.has(name) || STANDALONE.has(name)) return flags === '--json';
  return !flags.startsWith('--bucket') || !WITHOUT_BUCKET.has(name);
}

/** What the help says of commands and options. */
interface HelpTexts {
  readonly getSummary: (name: CommandName) => string;
  readonly describeOption: (flags: string, text: string | undefined) => string;
}

/** What is the same for every client stands in the table of operations, which only the help needs. */
async function loadTexts(): Promise<HelpTexts> {
  const { OPERATIONS } = await import('../src/services/dispatcher.js');
  const options = OPERATIONS.flatMap((operation) => Object.entries(operation.options));
  const quoted = (text = ''): string => text.replaceAll('`', '"');
  const own: ReadonlyMap<string, { readonly summary?: string }> = new Map(listCommands());
  return {
    getSummary: (name) =>
      own.get(name)?.summary ?? quoted(OPERATIONS.find((operation) => operation.name === name)?.summary),
    describeOption: (flags, text) =>
      text ?? quoted(options.find(([name]) => flags.split(' ')[0] === `--${name}`)?.[1].description),
  };
}

/** The parser of one command, and with `texts` its help. */
function buildParser(name: CommandName, { usage }: CommandModule, texts?: HelpTexts): Command {
  const placeholder =
    LOCAL.has(name) || name === 'join' ? '[config] ' : STANDALONE.has(name) ? '' : '<config>|--url <peer> ';
  const command = silence(new Command(`${PROGRAM_NAME} ${placeholder}${name}`));
  command.description([texts?.getSummary(name), usage.details.replaceAll('\n', ' ')].join('\n\n'));
  const aliases: readonly string[] = COMMANDS[name].aliases;
  for (const [argument, text] of usage.arguments) command.argument(argument, text);
  const shared = GLOBAL_OPTIONS.filter(([flags]) => acceptsOption(name, flags));
  for (const [flags, text, kind] of [...(usage.options ?? []), ...shared]) {
    const option = command.createOption(flags, texts?.describeOption(flags, text));
    if (kind === 'repeated')
      option.argParser((value, before: string[] | undefined) => [...(before ?? []), value]);
    command.addOption(option);
  }
  const also = aliases.length === 0 ? '' : `\nAlso: ${aliases.join(', ')}\n`;
  const examples = usage.examples.map((example) => `  ${PROGRAM_NAME} ${example}`).join('\n');
  return command.addHelpText('after', `${also}\nExamples:\n${examples}`);
}

/** No exit and no output of commander's own. */
function silence(command: Command): Command {
  return command
    .exitOverride()
    .configureOutput({ writeErr: () => undefined, writeOut: () => undefined })
    .helpOption('-h, --help', 'show this help');
}

export async function buildHelp(name: CommandName | undefined): Promise<string> {
  const texts = await loadTexts();
  if (name !== undefined) {
    const { command } = await COMMANDS[name].load();
    return renderHelp(buildParser(name, command, texts));
  }
  const program = silence(new Command(PROGRAM_NAME))
    .usage('<config> <command> [arguments]')
    .description('A peer-to-peer gossip database over Socket.IO.')
    .helpCommand('help [command]', 'shows what a command does')
    .option('-V, --version', 'print the version');
  for (const [flags, text] of GLOBAL_OPTIONS) program.option(flags, texts.describeOption(flags, text));
  for (const [listed, { aliases, load }] of listCommands()) {
    const { command } = await load();
    const shown = program
      .command(listed)
      .description(texts.getSummary(listed))
      .aliases([...aliases]);
    for (const [argument] of command.usage.arguments) shown.argument(argument);
  }
  return renderHelp(program.addHelpText('after', AFTER_HELP));
}

/** Commander would show the first alias only. */
const formatSubcommand = (command: Command): string =>
  [[command.name(), ...command.aliases()].join('|'), command.usage()].join(' ').replace(' [options]', '');

/** `helpInformation` would leave out what `addHelpText` added. */
async function renderHelp(command: Command): Promise<string> {
  const { pc } = await import('./format/colors.js');
  let text = '';
  command
    .configureOutput({ writeOut: (part) => (text += part) })
    .configureHelp({ styleTitle: (title) => pc.bold(title), subcommandTerm: formatSubcommand })
    .outputHelp();
  return text;
}

/** Parses what stands after config and command. @throws RumeurError `ARGUMENT_INVALID` */
export function parseCommand(
  name: CommandName,
  module: CommandModule,
  rest: readonly string[],
): { args: readonly (string | undefined)[]; options: Record<string, unknown>; globals: GlobalOptions } {
  const command = buildParser(name, module).action(() => undefined);
  try {
    command.parse([...rest], { from: 'user' });
  } catch (thrown) {
    if (!(thrown instanceof CommanderError)) throw thrown;
    throw toUsageError(name, thrown);
  }
  const options = command.opts<Record<string, unknown>>();
  rejectEmptyOptions(name, command);
  // The words of a last argument that may be repeated come as a list of their own.
  const args = (command.processedArgs as (string | undefined | string[])[]).flat();
  return { args, options, globals: parseGlobalOptions(options) };
}

/** An empty value usually comes from an unset shell variable. It must not select a default or every key. */
function rejectEmptyOptions(name: CommandName, command: Command): void {
  const empty = command.options.find((option) =>
    [command.getOptionValue(option.attributeName())].flat().includes(''),
  );
  if (empty === undefined) return;
  throw new RumeurError('ARGUMENT_INVALID', `${name}: --${empty.name()} must not be empty`, {
    hint: 'check for an unset shell variable, or leave the option out',
  });
}

/** Commands whose words are no keys, values or ids. */
const WITHOUT_WORDS: ReadonlySet<CommandName> = new Set([
  'start',
  'import',
  'export',
  'invite',
  'join',
  'fingerprint',
  'whoami',
  'addPeer',
  'getPeers',
  'buckets',
  'status',
  'wait',
  'demo',
  'fault',
  'simulate',
]);

function toUsageError(name: CommandName, error: CommanderError): RumeurError {
  // The value of an unknown option is not repeated: --token=...
  const [first = '', suggestion] = error.message.replace(/^error: |(?<='--[\w-]+)=.*(?=')/g, '').split('\n');
  const meant = /^\(Did you mean (.*)\?\)$/.exec(suggestion ?? '')?.[1];
  const hint = first.endsWith("'--token'")
    ? 'other users can see arguments: put it into a file, and give --token-file'
    : buildHint(name, error.code);
  return new RumeurError('ARGUMENT_INVALID', `${name}: ${first}`, {
    cause: error,
    hint: meant === undefined ? hint : `did you mean ${meant}? ${hint}`,
  });
}

function buildHint(name: CommandName, code: string): string {
  const help = `${PROGRAM_NAME} help ${name}`;
  if (!WITHOUT_WORDS.has(name) && code === 'commander.unknownOption')
    return `write -- after the options, and then a key, value or id that begins with a dash; ${help} lists the options`;
  if (!WITHOUT_WORDS.has(name) && code === 'commander.excessArguments')
    return `put a key or value with spaces in quotes; ${help} shows how it goes`;
  return `${help} shows how it goes`;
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
      `--timeout ${JSON.stringify(timeout)} is no number of milliseconds`,
      {
        hint: 'write a whole number from 1 to 3600000, such as --timeout 30000',
      },
    );
  }
  return {
    json: json === true,
    bucket: asString(bucket),
    url: asString(url),
    tokenFile: asString(tokenFile),
    fingerprint: asString(fingerprint),
    caFile: asString(caFile),
    timeoutMs,
    ...(typeof consistency === 'string' ? { consistency } : {}),
  };
}
