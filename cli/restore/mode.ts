import { type CommandContext, getTextOption, usageError } from '../command.ts';

/** What `restore` and `import` do with a key that has another value. */
export const MODES = ['missing', 'replace'] as const;
export type Mode = (typeof MODES)[number];

/** Returns `--mode`, if it was given. @throws RumeurError `ARGUMENT_INVALID` */
export function getMode(context: CommandContext, command: 'import' | 'restore'): Mode | undefined {
  const text = getTextOption(context, 'mode');
  const mode = MODES.find((candidate) => candidate === text);
  if (mode === text) return mode;
  throw usageError(command, `--mode must be missing or replace, got ${JSON.stringify(text)}`);
}
