import { type Logger, pino } from 'pino';
import type { LogConfig } from '../config/config.js';
import type { LogEvent } from '../replica/core/inputs-and-effects.js';

const STDERR_FD = 2;

let formatFix = (fix: string): string => fix;

/** Lets the command line, which runs one peer, rewrite the commands in a logged `fix` as its user types them. */
export function setFixFormat(format: (fix: string) => string): void {
  formatFix = format;
}

/**
 * Creates a peer's logger. It writes to stderr, because stdout is for results. The default format is pretty
 * on a terminal, and JSON lines elsewhere.
 */
export async function createLogger(name: string, config: Omit<LogConfig, 'slowCallMs'>): Promise<Logger> {
  const { isTTY } = process.stderr;
  const options = { name, level: config.level };
  const isPretty = config.format === undefined ? isTTY : config.format === 'pretty';
  if (!isPretty) return pino(options, pino.destination({ dest: STDERR_FD, sync: true }));
  const { default: pretty } = await import('pino-pretty');
  const stream = pretty({
    destination: STDERR_FD,
    sync: true,
    colorize: isTTY,
    ignore: 'pid,hostname,name,event',
    // As JSON, the quotes in its commands would be escaped.
    customPrettifiers: { fix: String },
  });
  return pino(options, stream);
}

export function writeLogEvent(logger: Logger, { level, event, message, fields }: LogEvent): void {
  const record: Record<string, unknown> = { event, ...fields };
  if (typeof record['fix'] === 'string') record['fix'] = formatFix(record['fix']);
  logger[level](record, message);
}
