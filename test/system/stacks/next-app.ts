/** Runs the application in ./next, together with the files of docs/guides/without-redis.md. */
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFile, rename, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { eventually } from '../../tools/eventually.ts';
import { ROOT } from '../../tools/markdown.ts';
import { NEXT_VERSION } from '../../tools/next-version.ts';
import { findFreePorts } from '../../tools/ports.ts';
import { createUserProject, type UserProject } from '../../tools/user-project.ts';
import { writeGuideFiles } from './guide-files.ts';

const PACKAGES = [`next@${NEXT_VERSION}`, 'react@19.3.1', 'react-dom@19.3.1'];
export const NEXT_CLI = 'node_modules/next/dist/bin/next';
export const COMPILE_TIMEOUT_MS = 300_000;

export interface NextSettings {
  readonly cacheComponents: boolean;
  readonly output?: 'standalone';
}

export interface NextProcess {
  readonly child: ChildProcess;
  readonly url: string;
  readonly databasePort: number;
  output: string;
}

export class NextApp {
  readonly project: UserProject;
  readonly #children = new Set<ChildProcess>();

  private constructor(project: UserProject) {
    this.project = project;
  }

  static async install(settings: NextSettings): Promise<NextApp> {
    const project = await createUserProject(PACKAGES, `${ROOT}test/system/stacks/next`);
    const { directory } = project;
    await writeGuideFiles('docs/guides/without-redis.md', directory);
    await rm(join(directory, 'app', settings.cacheComponents ? '(classic)' : '(components)'), {
      recursive: true,
    });
    await rename(join(directory, 'next.config.mjs'), join(directory, 'guide.config.mjs'));
    const experimental = { cpus: 3, staticGenerationMinPagesPerWorker: 1, agentUpgrade: false };
    const config = `import guide from './guide.config.mjs';
      export default { ...guide, ...${JSON.stringify({ ...settings, experimental })} };`;
    await writeFile(join(directory, 'next.config.mjs'), config);
    // On a loaded machine, the default timeout could turn a hit into a miss.
    for (const name of ['cache-handler.mjs', 'use-cache-handler.mjs']) {
      const code = await readFile(join(directory, name), 'utf8');
      await writeFile(
        join(directory, name),
        code.replace('(openDatabase)', '(openDatabase, { timeoutMs: 20_000 })'),
      );
    }
    // `next dev` asks npm for newer versions, and has no setting against that.
    const offline = `const { fetch } = globalThis;
      globalThis.fetch = (url, init) =>
        String(url).startsWith('https:') ? Promise.reject(new Error('offline')) : fetch(url, init);`;
    await writeFile(join(directory, 'offline.cjs'), offline);
    return new NextApp(project);
  }

  /** Starts Node.js with ports and a data directory of its own. */
  async spawn(name: string, args: string[], peer?: NextProcess): Promise<NextProcess> {
    const { directory } = this.project;
    const [port, databasePort] = (await findFreePorts(2)) as [number, number];
    const env = {
      PATH: process.env['PATH'],
      HOME: join(directory, 'home'),
      NODE_OPTIONS: `--require "${join(directory, 'offline.cjs')}"`,
      NEXT_TELEMETRY_DISABLED: '1',
      HOSTNAME: '127.0.0.1',
      PORT: String(port),
      SERVER_NAME: name,
      DB_PORT: String(databasePort),
      DB_DIR: join(directory, 'data', name),
      DB_PEERS: peer && `localhost:${peer.databasePort}`,
    };
    const child = spawn(process.execPath, args, { cwd: directory, env, detached: true });
    this.#children.add(child);
    child.on('close', () => this.#children.delete(child));
    const started = { child, url: `http://127.0.0.1:${port}`, databasePort, output: '' };
    for (const stream of [child.stdout, child.stderr]) {
      stream.on('data', (chunk) => (started.output += String(chunk)));
    }
    return started;
  }

  async serve(name: string, args: string[], peer?: NextProcess): Promise<NextProcess> {
    const server = await this.spawn(name, args, peer);
    await eventually(`${name} listens`, () => server.output.includes('Ready in'), { withinMs: 60_000 });
    return server;
  }

  async remove(): Promise<void> {
    for (const child of this.#children) {
      // The process group includes the workers.
      process.kill(-(child.pid as number), 'SIGKILL');
      await once(child, 'close');
    }
    await this.project.remove();
  }
}

/** Sends a GET, or a POST if there is a body. Returns the text that the page has put in double brackets. */
export async function request(server: NextProcess, path: string, body?: string): Promise<string> {
  const response = await fetch(server.url + path, body === undefined ? {} : { method: 'POST', body });
  const text = await response.text();
  if (!response.ok) throw new Error(`${path} returned ${response.status}\n${server.output}`);
  return /\[\[([\w -]+)\]\]/.exec(text)?.[1] ?? text;
}
