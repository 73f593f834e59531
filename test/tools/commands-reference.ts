/* Renders the commands of docs/reference/cli.md from the texts of their help. */
import { COMMIT_FLAGS, CONSISTENCY, type CommandUsage } from '../../cli/command.ts';
import { COMMAND_GROUPS, type CommandName, COMMANDS, listCommands } from '../../cli/command-registry.ts';
import { GLOBAL_OPTIONS, listOptions, loadTexts } from '../../cli/command-parser-and-help.ts';
import { code, escapeProse, toSentence } from './markdown-builders.ts';

type Option = (typeof GLOBAL_OPTIONS)[number];

const COMMON_OPTIONS: readonly Option[] = [...GLOBAL_OPTIONS, ...COMMIT_FLAGS, CONSISTENCY];
/** Every command with `--url` has these options too, and the page says so once. */
const IMPLIED_BY_URL = /^--(token-file|fingerprint|ca-file|timeout) /;
/** Matches a description of an argument that only repeats its name, such as "the key". */
const TRIVIAL_TEXT = /^the (name of the )?\w+( name)?$/;

const texts = await loadTexts();
const usages = new Map<CommandName, CommandUsage>();
for (const [name, { load }] of listCommands()) {
  const { command } = await load();
  usages.set(name, command.usage);
}

/** Matches the list of policies in the help of `bucket`, which the reference of the config has too. */
const POLICY_LIST = /(\n- .*)+/;

/** Turns the options in a help text into code, so that their dashes stay together. */
const formatText = (text: string): string =>
  escapeProse(text.replaceAll(/(?<![\w-])--[a-z][a-z-]*/g, (flag) => code(flag))).replace(
    POLICY_LIST,
    '. See [the policies](config.md#buckets)',
  );

const renderOption = ([flags, text]: Option): string =>
  `- ${code(flags)}: ${formatText(texts.describeOption(flags, text))}`;

/** Names the commands that accept the option, or those that do not if they are fewer. */
function describeScope(option: Option): string {
  if (IMPLIED_BY_URL.test(option[0])) return '';
  const names = [...usages].filter(([name, usage]) => listOptions(name, usage).includes(option));
  const accepting = names.map(([name]) => name);
  const others = [...usages.keys()].filter((name) => !accepting.includes(name));
  if (others.length < accepting.length) return `. Not for ${others.map(code).join(', ')}`;
  return `. For ${accepting.map(code).join(', ')}`;
}

/** @param described the command that first describes each option, by the line of that option */
function renderOptions(
  name: CommandName,
  usage: CommandUsage,
  described: Map<string, CommandName>,
): string[] {
  const options = (usage.options ?? []).filter((option) => !COMMON_OPTIONS.includes(option));
  for (const line of options.map(renderOption)) {
    if (!described.has(line)) described.set(line, name);
  }
  const byCommand = Map.groupBy(options, (option) => described.get(renderOption(option)) ?? name);
  return [...byCommand].flatMap(([first, group]) => {
    if (first === name) return group.map(renderOption);
    const flags = group.map(([flag]) => code(flag)).join(', ');
    return [`- ${flags}: see [${first}](#${first.toLowerCase()})`];
  });
}

function renderCommand(name: CommandName, usage: CommandUsage, described: Map<string, CommandName>): string {
  const { aliases, shortSummary }: { aliases: readonly string[]; shortSummary?: string } = COMMANDS[name];
  const syntax = [[name, ...aliases].join('|'), ...usage.arguments.map(([argument]) => argument)].join(' ');
  const summary = shortSummary ?? texts.getSummary(name);
  const details = usage.details.replaceAll(/\n */g, ' ');
  const lines = usage.arguments
    .filter(([, text]) => !TRIVIAL_TEXT.test(text))
    .map(([argument, text]) => `- ${code(argument)}: ${formatText(text)}`);
  lines.push(...renderOptions(name, usage, described));
  const description = `${code(syntax)} ${formatText(`${summary}. ${toSentence(details)}`)}`;
  return [`### ${name}`, description, lines.join('\n')].join('\n\n').trimEnd();
}

function renderCommands(): string {
  const described = new Map<string, CommandName>();
  const parts: string[] = [];
  for (const [group, heading] of Object.entries(COMMAND_GROUPS)) {
    parts.push(`## ${heading}`);
    const members = [...usages].filter(([name]) => COMMANDS[name].group === group);
    for (const [name, usage] of members) parts.push(renderCommand(name, usage, described));
  }
  return parts.join('\n\n');
}

/** The renderers, keyed by the name in the marker `<!-- generated: name -->`. */
export const COMMAND_SECTIONS = {
  options: () => COMMON_OPTIONS.map((option) => renderOption(option) + describeScope(option)).join('\n'),
  commands: renderCommands,
};
