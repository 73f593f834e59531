/** Runs the programs of test/system/stacks/installed in a project that has installed the package. */
import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { ROOT } from '../../tools/markdown.ts';

export const FIXTURE = join(ROOT, 'test/system/stacks/installed');
export const RUN_TIMEOUT_MS = 120_000;

/** Returns the standard output of a command. If the command fails, the error contains all its output. */
export async function runIn(
  cwd: string,
  [program = '', ...args]: readonly string[],
  variables: NodeJS.ProcessEnv = {},
): Promise<string> {
  const env = { ...process.env, DENO_NO_UPDATE_CHECK: '1', DO_NOT_TRACK: '1', NO_COLOR: '1', ...variables };
  try {
    return (await promisify(execFile)(program, args, { cwd, env, timeout: RUN_TIMEOUT_MS })).stdout;
  } catch (cause) {
    const { message, stdout } = cause as Error & { stdout: string };
    throw new Error(`${message}\n${stdout}`, { cause });
  }
}

export interface InstalledPeer {
  readonly url: string;
  readonly token: string;
  stop(): Promise<void>;
}

/** Starts a secure peer on Node.js, and writes what its clients need to secure-peer.json. */
export async function startSecurePeer(
  cwd: string,
  allowedOrigins: readonly string[],
): Promise<InstalledPeer> {
  const config = {
    port: 0,
    dataDir: 'secure',
    security: { mode: 'required' },
    allowedOrigins,
    log: { level: 'silent' },
  };
  await writeFile(join(cwd, 'secure.json'), JSON.stringify(config));
  const command = ['node_modules/.bin/rumeur', 'secure.json', 'fingerprint'];
  const trust = {
    ca: await runIn(cwd, [...command, '--pem']),
    peerFingerprint: await runIn(cwd, command),
    clusterFingerprint: await runIn(cwd, [...command, '--cluster']),
  };

  const child = spawn(process.execPath, ['secure-peer.mjs'], { cwd, stdio: ['ignore', 'pipe', 'inherit'] });
  const exited = once(child, 'exit');
  const [line] = (await once(child.stdout, 'data')) as [Buffer];
  const { port, token } = JSON.parse(String(line)) as { port: number; token: string };
  const url = `https://localhost:${port}`;
  await writeFile(join(cwd, 'secure-peer.json'), JSON.stringify({ url, token, ...trust }));
  const stop = async (): Promise<void> => {
    child.kill('SIGKILL');
    await exited;
  };
  return { url, token, stop };
}
