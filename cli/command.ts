import { RumeurError } from '../src/model/base/errors.js';
import { PROGRAM_NAME } from './program-name.js';
import type { CliSession } from './session.js';
import { parseDuration } from './format/units.js';

/** How a command is written; the help is made from it. */
export interface CommandUsage {
  /** `<name>` is required, `[name]` optional, a last `<name...>` or `[name...]` may be repeated. */
  readonly arguments: readonly (readonly [name: string, text: string])[];
  /** An option without a text is that of the operations, under the same name. One that is `repeated` comes as a list. */
  readonly options?: readonly (readonly [flags: string, text?: string, kind?: 'repeated'])[];
  /** Sentences between the first line of the help and the options. */
  readonly details: string;
  /** What goes after `rumeur`. */
  readonly examples: readonly string[];
}

/** What a command gets. Options of the command itself are in `options`, those of all commands in `session`. */
export interface CommandContext {
  readonly arguments: readonly (string | undefined)[];
  readonly options: Readonly<Record<string, unknown>>;
  readonly session: CliSession;
}

export interface CommandModule {
  readonly usage: CommandUsage;
  /** Resolves with the exit code, nothing meaning 0. @throws RumeurError */
  run(context: CommandContext): Promise<number | undefined>;
}

/** The argument at `index`, which the usage says is required. */
export function getArgument(context: CommandContext, index: number): string {
  const value = context.arguments[index];
  if (value === undefined) throw new Error(`invariant broken: argument ${index} is declared as required`);
  return value;
}

/** The arguments from `index` on, of which the usage says that there may be several. */
export const getRestArguments = ({ arguments: words }: CommandContext, index: number): string[] =>
  words.slice(index).filter((word) => word !== undefined);

export function getTextOption(context: CommandContext, name: string): string | undefined {
  const value = context.options[name];
  return typeof value === 'string' ? value : undefined;
}

export const usageError = (command: string, message: string): RumeurError =>
  new RumeurError('ARGUMENT_INVALID', message, { hint: `${PROGRAM_NAME} help ${command} shows how it goes` });

/** @param name of the argument or option, as the help has it @throws RumeurError `ARGUMENT_INVALID` */
export function parseInteger(
  command: string,
  name: string,
  text: unknown,
  least: number,
  most: number,
): number {
  const number = typeof text === 'string' && /^\d{1,16}$/.test(text) ? Number(text) : NaN;
  if (number >= least && number <= most) return number;
  throw usageError(command, `${name} ${JSON.stringify(text)} is not a whole number from ${least} to ${most}`);
}

/** The flags of every command that writes one key. */
export const COMMIT_FLAGS = [
  ['--acks <peers>', 'wait until this many peers have stored the write: a number, majority or all'],
  ['--idempotency-key <key>', 'for ten minutes, a retry with the same key returns the first outcome'],
] as const;

/** Converts `COMMIT_FLAGS` to the options of an operation. */
export function parseCommitFlags(context: CommandContext): object {
  const [acks, idempotencyKey] = [getTextOption(context, 'acks'), getTextOption(context, 'idempotencyKey')];
  if (acks === undefined) return idempotencyKey === undefined ? {} : { idempotencyKey };
  return {
    ...(idempotencyKey !== undefined && { idempotencyKey }),
    acks: /^\d{1,4}$/.test(acks) ? Number(acks) : acks,
    // Leaves time for the reply to arrive before the command times out.
    timeoutMs: Math.ceil(0.9 * context.session.options.timeoutMs),
  };
}

/** The option `--context` as the events take it. */
export function parseContextOption(context: CommandContext): { context?: string } {
  const text = getTextOption(context, 'context');
  return text === undefined ? {} : { context: text };
}

/** For commands that read: the session passes it on. */
export const CONSISTENCY = ['--consistency <level>'] as const;

export const IF_VERSION = [
  '--if-version <version>',
  'only if the value is still that of this write, as explain and set --json tell it',
] as const;

/** The options `--if-version` and `--if-absent` as the events take them. */
export function parseConditionOptions(context: CommandContext): { ifVersion?: string | null } {
  const ifVersion = getTextOption(context, 'ifVersion');
  if (context.options['ifAbsent'] !== true) return ifVersion === undefined ? {} : { ifVersion };
  if (ifVersion === undefined) return { ifVersion: null };
  throw new RumeurError('ARGUMENT_INVALID', '--if-version and --if-absent exclude each other', {
    hint: 'leave out one of the two',
  });
}

export const TTL_FLAG = [
  '--ttl <time>',
  'how long the value is there: 30s, 10m, 2h, 7d (default: until it is replaced)',
] as const;

/** What `--ttl` or a like option says, as events take it. @throws RumeurError `ARGUMENT_INVALID` */
export function parseTtlOption(context: CommandContext, name = 'ttl'): { ttlMs?: number } {
  const text = getTextOption(context, name);
  if (text === undefined) return {};
  const ttlMs = parseDuration(text);
  if (ttlMs) return { ttlMs };
  throw new RumeurError('ARGUMENT_INVALID', `--${name} ${JSON.stringify(text)} is no time`, {
    hint: 'write 30s, 10m, 2h or 7d',
  });
}
