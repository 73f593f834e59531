import { type ChildProcess, spawn } from 'node:child_process';
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { eventually } from '../../tools/eventually.ts';
import { parseCodeBlocks, readPage } from '../../tools/markdown.ts';
import { findFreePorts } from '../../tools/ports.ts';
import { requireProgram } from '../../tools/programs.ts';
import { stopProcess } from '../../tools/stop-process.ts';

const GUIDE = 'docs/guides/deploy.md';
/** The consecutive `server` lines of the upstream. The group is the parameters of the last one. */
const SERVER_LINES = /(?:^ *server 127\.0\.0\.1:\d+(.*);\n)+/m;
const TEMP_PATHS = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'];

/** nginx with the config from the guide. Only the addresses and the certificate differ. */
export class Nginx {
  readonly #documented: string;
  readonly #folder: string;
  readonly #logFile: string;
  #port = 0;
  #reloads = 0;
  #child: ChildProcess | undefined;

  constructor(folder: string, pemFile: string) {
    const blocks = parseCodeBlocks(readPage(GUIDE));
    const block = blocks.find(({ language, text }) => language === 'nginx' && SERVER_LINES.test(text));
    if (!block) throw new Error(`${GUIDE} has no nginx config with an upstream`);
    this.#documented = block.text.replaceAll('/etc/ssl/rumeur.pem', pemFile);
    this.#folder = folder;
    this.#logFile = join(folder, 'error.log');
  }

  get url(): string {
    return `https://127.0.0.1:${this.#port}`;
  }

  /** Starts or reloads nginx, and waits until new connections go only to these servers. */
  async route(servers: readonly { readonly port: number }[]): Promise<void> {
    if (this.#child) {
      this.#writeConfig(servers);
      this.#child.kill('SIGHUP');
      this.#reloads++;
      await this.#waitForLog('gracefully shutting down', this.#reloads);
      return;
    }
    const [port = 0] = await findFreePorts(1);
    this.#port = port;
    mkdirSync(this.#folder);
    const configFile = this.#writeConfig(servers);
    this.#child = spawn(requireProgram('nginx'), ['-e', this.#logFile, '-c', configFile], {
      stdio: 'inherit',
    });
    await this.#waitForLog('start worker processes', 1);
  }

  /** SIGKILL would leave the workers running. */
  close(): Promise<void> {
    return stopProcess(this.#child, 'SIGTERM');
  }

  #writeConfig(servers: readonly { readonly port: number }[]): string {
    const formatServers = (_lines: string, parameters: string): string =>
      servers.map(({ port }) => `  server 127.0.0.1:${port}${parameters};\n`).join('');
    const http = this.#documented
      .replace(SERVER_LINES, formatServers)
      .replace('443 ssl', `127.0.0.1:${this.#port} ssl`);
    const main = `daemon off; pid ${this.#folder}/pid; error_log ${this.#logFile} notice; events {}`;
    const paths = TEMP_PATHS.map((kind) => `${kind}_temp_path ${this.#folder}/${kind};`);
    const file = join(this.#folder, 'nginx.conf');
    writeFileSync(file, [main, 'http {', 'access_log off;', ...paths, http, '}'].join('\n'));
    return file;
  }

  async #waitForLog(message: string, count: number): Promise<void> {
    const countMessages = (): number => readFileSync(this.#logFile, 'utf8').split(message).length - 1;
    await eventually(`nginx logs "${message}"`, () => countMessages() >= count);
  }
}
