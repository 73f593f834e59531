import { RumeurError } from '../src/model/base/errors.ts';
import { PROGRAM_NAME } from './program-name.ts';
import type { CliSession } from './cli-session.ts';
import { parseDuration } from './parse-duration.ts';

/** The syntax of a command. The parser and the help are generated from it. */
export interface CommandUsage {
  /**
   * The positional arguments. `<name>` is required and `[name]` is optional. The last argument may be
   * repeatable, written `<name...>` or `[name...]`.
   */
  readonly arguments: readonly (readonly [name: string, text: string])[];
  /**
   * The command's options. If `text` is omitted, the help uses the description of the API option with the
   * same name. An option marked `repeated` is parsed into an array.
   */
  readonly options?: readonly (readonly [flags: string, text?: string, kind?: 'repeated'])[];
  /** The values that the shell completes for an argument or option, such as `<action>` or `--format`. */
  readonly choices?: Readonly<Record<string, readonly string[]>>;
  /** Shown between the summary and the options. Line breaks are ignored. */
  readonly details: string;
  /** Command lines without the leading `rumeur`. */
  readonly examples: readonly string[];
}

/**
 * The input of a command. `options` contains the command's own options, and `cliSession` contains the global
 * options.
 */
export interface CommandContext {
  readonly arguments: readonly (string | undefined)[];
  readonly options: Readonly<Record<string, unknown>>;
  readonly cliSession: CliSession;
}

export interface CommandModule {
  readonly usage: CommandUsage;
  /** Resolves with the exit code (`undefined` means 0). @throws RumeurError */
  run(context: CommandContext): Promise<number | undefined>;
}

/** Returns the required argument at `index`. */
export function getArgument(context: CommandContext, index: number): string {
  const value = context.arguments[index];
  if (value === undefined) throw new Error(`invariant broken: required argument ${index} is missing`);
  return value;
}

/** Returns the variadic arguments, starting at `index`. */
export const getRestArguments = ({ arguments: words }: CommandContext, index: number): string[] =>
  words.slice(index).filter((word) => word !== undefined);

export function getTextOption(context: CommandContext, name: string): string | undefined {
  const value = context.options[name];
  return typeof value === 'string' ? value : undefined;
}

export const usageError = (command: string, message: string): RumeurError =>
  new RumeurError('ARGUMENT_INVALID', message, { hint: `run ${PROGRAM_NAME} help ${command} for usage` });

/**
 * @param name the argument or option, as spelled in the help
 * @throws RumeurError `ARGUMENT_INVALID`
 */
export function parseInteger(command: string, name: string, text: unknown, min: number, max: number): number {
  const isDigits = typeof text === 'string' && /^\d{1,16}$/.test(text);
  const number = isDigits ? Number(text) : NaN;
  if (number >= min && number <= max) return number;
  throw usageError(command, `${name} must be an integer from ${min} to ${max}, got ${JSON.stringify(text)}`);
}

/** The flags of every command that writes one key. */
export const COMMIT_FLAGS = [
  [
    '--acks <peers>',
    '1: wait for no other peer. visible: wait until far peers of this zone can read the write too. A larger number, majority, all or zones:2: wait until that many peers or zones have stored it',
  ],
  ['--idempotency-key <key>', 'a retry with the same key within ten minutes returns the original result'],
  ['--consistency <level>', "stale: check the conditions of the write on this peer's own copy"],
] as const;

/** This part of the command's timeout is reserved for the peer's own flush and for the round trip. */
const REPLY_RESERVE = { share: 0.1, minMs: 250 };

/** Returns how long the peer may wait for a quorum, which is at least half of the command's timeout. */
function getPeerTimeoutMs(timeoutMs: number): number {
  const reserveMs = Math.max(REPLY_RESERVE.share * timeoutMs, REPLY_RESERVE.minMs);
  return Math.ceil(Math.max(timeoutMs - reserveMs, timeoutMs / 2));
}

/** Converts `COMMIT_FLAGS` to the options of an operation. */
export function parseCommitFlags(context: CommandContext): object {
  const acks = getTextOption(context, 'acks');
  const idempotencyKey = getTextOption(context, 'idempotencyKey');
  const retryOptions = idempotencyKey === undefined ? {} : { idempotencyKey };
  if (acks === undefined) return retryOptions;
  const isCount = /^\d{1,4}$/.test(acks);
  return {
    ...retryOptions,
    acks: isCount ? Number(acks) : acks,
    timeoutMs: getPeerTimeoutMs(context.cliSession.options.timeoutMs),
  };
}

/** Converts `--context` to the options of an operation. */
export function parseContextOption(context: CommandContext): { context?: string } {
  const text = getTextOption(context, 'context');
  return text === undefined ? {} : { context: text };
}

/** The `--consistency` flag of the read commands. `CliSession` forwards its value to the peer. */
export const CONSISTENCY = ['--consistency <level>'] as const;

export const LIMIT_FLAG = ['--limit <count>', 'print at most this many (default: all)'] as const;

export const TAG_FLAG = ['--tag <tag>', 'only values that were written with this tag'] as const;

/** Returns `--limit`, or `Infinity` without it. @throws RumeurError `ARGUMENT_INVALID` */
export function parseLimitOption(command: string, context: CommandContext): number {
  const text = getTextOption(context, 'limit');
  return text === undefined ? Infinity : parseInteger(command, '--limit', text, 1, Number.MAX_SAFE_INTEGER);
}

export const IF_VERSION = [
  '--if-version <version>',
  'write only if the key still has this version, as printed by explain or set --json',
] as const;

/** Converts `--if-version` and `--if-absent` to the options of an operation. */
export function parseConditionOptions(context: CommandContext): { ifVersion?: string | null } {
  const ifVersion = getTextOption(context, 'ifVersion');
  const ifAbsent = context.options['ifAbsent'] === true;
  if (ifAbsent && ifVersion !== undefined) {
    throw new RumeurError('ARGUMENT_INVALID', 'cannot use both --if-version and --if-absent', {
      hint: 'use only one of them',
    });
  }
  // An absent key has the version `null`.
  if (ifAbsent) return { ifVersion: null };
  return ifVersion === undefined ? {} : { ifVersion };
}

export const TTL_FLAG = [
  '--ttl <time>',
  'time to live: 30s, 10m, 2h, 7d or never (default: that of the bucket, else never)',
] as const;

/** Parses `--ttl` into `ttlMs`. @throws RumeurError `ARGUMENT_INVALID` */
export function parseTtlOption(context: CommandContext): { ttlMs?: number | 'never' } {
  if (context.options['ttl'] === 'never') return { ttlMs: 'never' };
  const ttlMs = parseDurationOption(context, 'ttl');
  return ttlMs === undefined ? {} : { ttlMs };
}

/** Returns the option's duration in milliseconds, or `undefined` if the option is absent. */
export function parseDurationOption(context: CommandContext, name: string): number | undefined {
  const text = getTextOption(context, name);
  if (text === undefined) return undefined;
  const durationMs = parseDuration(text);
  if (durationMs) return durationMs;
  throw new RumeurError('ARGUMENT_INVALID', `--${name} must be a duration, got ${JSON.stringify(text)}`, {
    hint: 'use a value such as 30s, 10m, 2h or 7d',
  });
}
