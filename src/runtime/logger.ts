import { type Logger, pino } from 'pino';
import type { LogConfig } from '../config/config.ts';
import type { LogEvent } from '../replica/core/inputs-and-effects.ts';

const STDERR_FD = 2;
const NEVER_PRETTY = ['pid', 'hostname', 'name', 'event'];
/** The message says in plain words what these fields encode. The pretty format shows them only for debugging. */
const DETAILS = ['provenance', 'peer', 'number', 'direction', 'witnesses'];

let formatFix = (fix: string): string => fix;

/** Lets the command line, which runs one peer, rewrite the commands in a log event as its user types them. */
export function setFixFormat(format: (fix: string) => string): void {
  formatFix = format;
}

/** A log line may contain a key. JSON escapes ESC, but not the controls from U+0080, which some terminals obey. */
const replaceC1Controls = (line: string): string => line.replace(/[\u0080-\u009f]/g, '\uFFFD');

/**
 * Creates a peer's logger. It writes to stderr, because stdout is for results. The default format is pretty
 * on a terminal, and JSON lines elsewhere.
 */
export async function createLogger(
  name: string,
  config: Pick<LogConfig, 'level' | 'format'>,
): Promise<Logger> {
  const { isTTY } = process.stderr;
  const options = { name, level: config.level, ...(isTTY && { hooks: { streamWrite: replaceC1Controls } }) };
  const isPretty = config.format === undefined ? isTTY : config.format === 'pretty';
  if (!isPretty) return pino(options, pino.destination({ dest: STDERR_FD, sync: true }));
  const { default: pretty } = await import('pino-pretty');
  const isDebugging = config.level === 'debug' || config.level === 'trace';
  const ignored = isDebugging ? NEVER_PRETTY : [...NEVER_PRETTY, ...DETAILS];
  const stream = pretty({
    destination: STDERR_FD,
    sync: true,
    colorize: isTTY,
    ignore: ignored.join(','),
    // As JSON, the quotes in its commands would be escaped.
    customPrettifiers: { fix: (fix: unknown) => String(fix).replace(/(?!\n)\p{Cc}/gu, '\uFFFD') },
  });
  return pino(options, stream);
}

export function writeLogEvent(logger: Logger, { level, event, message, fields }: LogEvent): void {
  const record: Record<string, unknown> = { event, ...fields };
  if (typeof record['fix'] === 'string') record['fix'] = formatFix(record['fix']);
  if (typeof record['hint'] === 'string') record['hint'] = formatFix(record['hint']);
  logger[level](record, formatFix(message));
}
