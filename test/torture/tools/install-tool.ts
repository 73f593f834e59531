import { spawnSync } from 'node:child_process';
import { tmpdir } from 'node:os';

/** Tests a tool. Returns why it does not work, or `undefined` if it does. */
type Check = () => string | undefined;

const CHECKS: Readonly<Record<string, Check>> = {
  // Also tests that this machine allows tracing, and that this strace supports fault injection.
  strace: () =>
    tryCommand('strace', ['-f', '-o', '/dev/null', '-e', 'inject=fsync:error=EIO:when=9999', 'true']),
  faketime: () => tryCommand('faketime', ['-f', '+1h', 'true']),
};
const INSTALL_MS = 120_000;
const checkResults = new Map<string, string | undefined>();

/**
 * Checks a tool, and installs the Debian package of the same name if it is missing and the user is root.
 * @returns why the tool is unavailable, or `undefined` if it works
 */
export function missingTool(name: string): string | undefined {
  if (!checkResults.has(name)) checkResults.set(name, ensureTool(name));
  return checkResults.get(name);
}

function ensureTool(name: string): string | undefined {
  const check = CHECKS[name];
  if (!check) return `no check is defined for ${name}`;
  const failure = check();
  if (!failure?.startsWith(NOT_FOUND)) return failure;
  if (process.getuid?.() !== 0) return `${name} is not installed (Debian: apt-get install ${name})`;
  process.stderr.write(`torture: installing ${name} from Debian\n`);
  const install = (): string | undefined =>
    tryCommand('apt-get', ['install', '-y', '--no-install-recommends', name]);
  if (install() !== undefined) {
    tryCommand('apt-get', ['update']);
    const why = install();
    if (why !== undefined) return `could not install ${name}: ${why}`;
  }
  return check();
}

const NOT_FOUND = 'not found';

function tryCommand(command: string, args: readonly string[]): string | undefined {
  const options = { encoding: 'utf8', timeout: INSTALL_MS, cwd: tmpdir() } as const;
  const env = { ...process.env, DEBIAN_FRONTEND: 'noninteractive' };
  const { error, status, signal, stderr } = spawnSync(command, args, { ...options, env });
  if (error && 'code' in error && error.code === 'ENOENT') return `${NOT_FOUND}: ${command}`;
  if (status === 0) return undefined;
  const last = stderr.trim().split('\n').at(-1) ?? '';
  const reason = error?.message ?? `${String(signal ?? status)} ${last}`;
  return `${command} does not work here: ${reason}`;
}
