import { execFileSync } from 'node:child_process';
import { existsSync, readdirSync, readFileSync } from 'node:fs';

/** A running process. Zombies do not count as running. */
export interface ProcessInfo {
  readonly pid: number;
  readonly parent: number;
  readonly group: number;
  /** The start time, in an unspecified format. It distinguishes processes that reuse the same id. */
  readonly startedAt: string;
}

/** The position of `starttime` among the fields of `/proc/<pid>/stat` that follow the command name. */
const START_TIME_FIELD = 19;
const MAX_PS_OUTPUT_BYTES = 64 * 2 ** 20;
const HAS_PROC = existsSync('/proc/self/stat');

/** Lists the running processes. Returns `undefined` on a system with neither `/proc` nor `ps` (Windows). */
export const listProcesses = (): ProcessInfo[] | undefined => (HAS_PROC ? listFromProc() : listFromPs());

/** Whether the initial environment of a process contains `text`. Always false without `/proc`. */
export const environmentContains = (pid: number, text: string): boolean =>
  HAS_PROC && readProcFile(pid, 'environ').includes(text);

function listFromProc(): ProcessInfo[] {
  return readdirSync('/proc').flatMap((name) => {
    const pid = Number(name);
    const stat = Number.isInteger(pid) ? readProcFile(pid, 'stat') : '';
    // Parse from the last `)`, because the command name before it may contain spaces and parentheses. See
    // proc(5).
    const fieldsStart = stat.lastIndexOf(')') + ') '.length;
    const fields = stat.slice(fieldsStart).split(' ');
    const [state, parent, group] = fields;
    const isZombieOrDead = state === 'Z' || state === 'X';
    if (stat === '' || isZombieOrDead) return [];
    return { pid, parent: Number(parent), group: Number(group), startedAt: fields[START_TIME_FIELD] ?? '' };
  });
}

/** Returns an empty string if the process has exited or belongs to another user. */
function readProcFile(pid: number, file: string): string {
  try {
    return readFileSync(`/proc/${pid}/${file}`, 'latin1');
  } catch {
    return '';
  }
}

/** Lists the running processes with `ps`, for macOS and the BSDs. */
export function listFromPs(): ProcessInfo[] | undefined {
  if (process.platform === 'win32') return undefined;
  const columns = ['pid', 'ppid', 'pgid', 'stat', 'lstart'].flatMap((name) => ['-o', `${name}=`]);
  let text: string;
  try {
    text = execFileSync('ps', ['-A', ...columns], { encoding: 'utf8', maxBuffer: MAX_PS_OUTPUT_BYTES });
  } catch {
    return undefined;
  }
  return text.split('\n').flatMap((line) => {
    const [pid, parent, group, state, ...start] = line.trim().split(/\s+/);
    if (state === undefined || state.startsWith('Z')) return [];
    return { pid: Number(pid), parent: Number(parent), group: Number(group), startedAt: start.join(' ') };
  });
}
