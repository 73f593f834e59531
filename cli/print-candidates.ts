/** Answers `rumeur complete`, which the scripts of `rumeur completion` run at each Tab. */
import { readdirSync } from 'node:fs';
import { type Complete, RootCommand } from '@bomb.sh/tab';
import { Option } from 'commander';
import type { CommandUsage } from './command.ts';
import { GLOBAL_OPTIONS, listOptions, loadTexts } from './command-parser-and-help.ts';
import { COMMANDS, type CommandName, listCommands, resolveCommand, STANDALONE } from './command-registry.ts';
import { splitWords } from './split-words.ts';
import { listConfigFolders } from './target-peer.ts';

const SHARED_CHOICES: CommandUsage['choices'] = { '--consistency': ['linearizable', 'stale'] };

/** Prints the candidates for the last of `words`, which follow the program's name. That word may be empty. */
export async function printCandidates(words: readonly string[]): Promise<void> {
  const root = new RootCommand();
  // Directive 0 lets the shell offer files if nothing else matches. The library always overwrites it.
  Object.defineProperty(root, 'directive', { get: () => 0, set: () => undefined });
  const finished = await splitWords(words.slice(0, -1));
  const lastWord = words.slice(-1);
  const [first, second] = finished.operands;
  const hasConfig = first !== undefined && first !== 'help' && resolveCommand(first) === undefined;
  const configCount = hasConfig ? 1 : 0;
  const commandWord = hasConfig ? second : first;
  const name = resolveCommand(commandWord ?? '');
  if (name !== undefined) {
    await addUsage(root, name);
    root.parse([name, ...finished.omitOperands(configCount + 1), ...lastWord]);
    return;
  }
  await addCommands(root, hasConfig);
  if (first === undefined) {
    for (const config of listConfigs()) root.command(config, 'config');
  }
  const helpCount = commandWord === 'help' ? 1 : 0;
  root.parse([...finished.omitOperands(configCount + helpCount), ...lastWord]);
}

async function addCommands(root: RootCommand, hasConfig: boolean): Promise<void> {
  const texts = await loadTexts();
  for (const [name, { shortSummary }] of listCommands()) {
    if (hasConfig && STANDALONE.has(name)) continue;
    root.command(name, shortSummary ?? texts.getSummary(name));
  }
  root.command('help', 'shows the options and examples of a command');
  root.option('version', 'print the version');
  addOptions(root, GLOBAL_OPTIONS);
}

async function addUsage(root: RootCommand, name: CommandName): Promise<void> {
  const { usage } = (await COMMANDS[name].load()).command;
  const target = root.command(name, '');
  const choices = { ...SHARED_CHOICES, ...usage.choices };
  for (const [argument] of usage.arguments) target.argument(argument, offer(choices[argument]));
  addOptions(target, listOptions(name, usage), choices);
}

function addOptions(
  target: Pick<RootCommand, 'option'>,
  options: NonNullable<CommandUsage['options']>,
  choices: CommandUsage['choices'] = {},
): void {
  for (const [flags, text = ''] of options) {
    const option = new Option(flags);
    const handler = option.required ? offer(choices[`--${option.name()}`]) : undefined;
    // The shell reads one candidate from each line.
    const [firstLine = ''] = text.split('\n');
    target.option(option.name(), firstLine, handler);
  }
  target.option('help', 'show the help');
}

function offer(values: readonly string[] = []): (complete: Complete) => void {
  return (complete) => {
    for (const value of values) complete(value, '');
  };
}

/** Lists the JSON files that `findConfig` finds by name, unless the shell would have to quote the name. */
function listConfigs(): string[] {
  return listConfigFolders()
    .flatMap(listFiles)
    .filter((file) => /^[\p{L}\w.-]+\.json$/u.test(file));
}

function listFiles(folder: string): string[] {
  try {
    return readdirSync(folder);
  } catch {
    // A missing or unreadable folder has no candidates.
    return [];
  }
}
