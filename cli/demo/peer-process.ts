import { type ChildProcess, spawn } from 'node:child_process';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { pc } from '../format/colors.js';
import { PACKAGE_ROOT } from '../target-peer.js';

/** A peer closes within two seconds, unless it hangs. */
const STOP_WITHIN_MS = 5000;

export interface ChildOptions {
  readonly env?: NodeJS.ProcessEnv;
  /** Whether there is a channel for messages to it. */
  readonly ipc?: boolean;
  /** Each line of its standard output. */
  readonly onResult?: (line: string) => void;
  /** Each line of its log, and why it cannot be started. */
  readonly onLog: (line: string) => void;
}

export interface Ending {
  /** `null` after a signal. */
  readonly code: number | null;
  /** To follow its name in a sentence. */
  readonly how: string;
}

/** A peer in a process of its own. */
export class PeerChild {
  readonly process: ChildProcess;
  /** When all that it has said was heard. */
  readonly ended: Promise<Ending>;

  /** @param program a file of this package */
  constructor(program: string, args: readonly string[], { env, ipc, onResult, onLog }: ChildOptions) {
    const child = spawn(process.execPath, [join(PACKAGE_ROOT, program), ...args], {
      env,
      stdio: ['ignore', onResult ? 'pipe' : 'ignore', 'pipe', ipc ? 'ipc' : 'ignore'],
    });
    if (child.stdout && onResult) createInterface({ input: child.stdout }).on('line', onResult);
    if (child.stderr) createInterface({ input: child.stderr }).on('line', onLog);
    child.on('error', ({ message }) => onLog(message));
    this.process = child;
    this.ended = new Promise((resolve) =>
      child.once('close', (code, signal) =>
        resolve({ code, how: signal === null ? `ended with exit code ${code}` : `was killed by ${signal}` }),
      ),
    );
  }

  /** One that does not obey is killed; one that is closing takes no harm from being told again. */
  stop(signal: NodeJS.Signals): Promise<Ending> {
    const overdue = setTimeout(() => this.process.kill('SIGKILL'), STOP_WITHIN_MS);
    this.process.kill(signal);
    return this.ended.finally(() => clearTimeout(overdue));
  }
}

const LEVELS: Readonly<Record<number, string>> = {
  40: pc.yellow('WARN '),
  50: pc.red('ERROR '),
  60: pc.red('FATAL '),
};

/** A line of the log without what does not matter here; anything else as it is. */
export function logLine(line: string): string {
  let entry: unknown;
  try {
    entry = JSON.parse(line);
  } catch {
    return line;
  }
  if (typeof entry !== 'object' || entry === null || !('msg' in entry) || !('level' in entry)) return line;
  return `${LEVELS[Number(entry.level)] ?? ''}${String(entry.msg)}`;
}
