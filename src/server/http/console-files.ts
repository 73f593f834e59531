import type { Buffer } from 'node:buffer';
import { hash } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import type { IncomingMessage, OutgoingHttpHeaders, ServerResponse } from 'node:http';
// Do not import `createRequire` by name. Bundlers commonly add a banner that imports it, and the two
// declarations would conflict.
import modules from 'node:module';
import { dirname, join } from 'node:path';
import { promisify } from 'node:util';
import { brotliDecompress, gzip } from 'node:zlib';
import { type RumeurError, toRumeurError } from '../../model/base/errors.ts';
import { HTTP_STATUS } from '../../model/base/http-status.ts';
import { matchesEtag } from './etag.ts';

const SCRIPT = '/console/main.js';
/** The build output of `console/`. Each file is stored compressed with Brotli. */
const FILES: ReadonlyMap<string, string> = new Map([
  [SCRIPT, 'text/javascript'],
  ['/console/measure-space.js', 'text/javascript'],
  ['/console/worker.js', 'text/javascript'],
  ['/console/style.css', 'text/css'],
]);
/** The smallest comes first. Browsers accept Brotli only over HTTPS and from localhost. */
const ENCODINGS = ['br', 'gzip'] as const;

/** Strangers can read the page, so its commands must contain no path. Nor do they then need escaping. */
const PLAIN_WORDS = /^[\p{L}\p{N}_. -]+$/u;

const keepIfPlain = (command: string): string => (PLAIN_WORDS.test(command) ? command : '');

type Report = (error: RumeurError, operation: string) => void;

interface CachedFile {
  readonly br: Buffer;
  readonly gzip: Buffer;
  readonly plain: Buffer;
  readonly etag: string;
}

/**
 * Serves the console's files without Fastify, because loading Fastify takes longer than loading the console's
 * first page.
 */
export class ConsoleFiles {
  readonly #headers: OutgoingHttpHeaders;
  readonly #report: Report;
  readonly #page: string;
  readonly #files = new Map<string, CachedFile>();

  /**
   * @param peerUrls the urls of other peers that the page may connect to
   * @param loginCommand the command line that prints a login link
   * @param program how the user runs the command line, such as `node cli.js`
   */
  constructor(peerUrls: readonly string[], report: Report, loginCommand = '', program = '') {
    this.#page = buildPage(keepIfPlain(loginCommand), keepIfPlain(program));
    this.#report = report;
    const socketUrls = peerUrls.map((url) => url.replace(/^http/, 'ws'));
    const sockets = ["'self'", ...socketUrls].join(' ');
    this.#headers = {
      'content-security-policy': `default-src 'none'; script-src 'self'; style-src 'self'; img-src data:; connect-src ${sockets}; base-uri 'none'; form-action 'none'; frame-ancestors 'none'`,
      'x-content-type-options': 'nosniff',
      'cache-control': 'no-cache',
      vary: 'accept, accept-encoding',
    };
  }

  /**
   * Serves a console file, and returns whether it handled the request. A request for `/` is left to the API
   * unless the client accepts HTML.
   */
  serve(request: IncomingMessage, response: ServerResponse): boolean {
    const { method, url = '' } = request;
    if (method !== 'GET' && method !== 'HEAD') return false;
    if (FILES.has(url)) {
      void this.#send(url, request, response);
      return true;
    }
    const isRoot = url === '/' || url.startsWith('/?');
    if (!isRoot) return false;
    if (!request.headers.accept?.includes('text/html')) return false;
    void this.#sendPage(response);
    return true;
  }

  async #sendPage(response: ServerResponse): Promise<void> {
    try {
      // Without its script, the page would stay blank.
      await this.#load(SCRIPT);
      response
        .writeHead(200, { ...this.#headers, 'content-type': 'text/html; charset=utf-8' })
        .end(this.#page);
    } catch (thrown) {
      this.#sendMissing(thrown, response);
    }
  }

  async #send(path: string, request: IncomingMessage, response: ServerResponse): Promise<void> {
    try {
      const file = await this.#load(path);
      const encoding = await chooseEncoding(request);
      const isCached = matchesEtag(request.headers['if-none-match'], file.etag);
      const status = isCached ? HTTP_STATUS.notModified : HTTP_STATUS.ok;
      response.writeHead(status, {
        ...this.#headers,
        'content-type': `${FILES.get(path)}; charset=utf-8`,
        etag: file.etag,
        ...(encoding && { 'content-encoding': encoding }),
      });
      response.end(file[encoding ?? 'plain']);
    } catch (thrown) {
      this.#sendMissing(thrown, response);
    }
  }

  #sendMissing(cause: unknown, response: ServerResponse): void {
    this.#report(toRumeurError(cause), 'console');
    response.writeHead(500, { 'content-type': 'text/plain' }).end(MISSING);
  }

  async #load(path: string): Promise<CachedFile> {
    const file = this.#files.get(path) ?? (await read(path));
    this.#files.set(path, file);
    return file;
  }
}

async function chooseEncoding(request: IncomingMessage): Promise<(typeof ENCODINGS)[number] | undefined> {
  // The package loads a table of all media types, which would slow the start of every peer.
  const { default: accepts } = await import('accepts');
  // Given the whole list, it would follow the order of the header, in which browsers put gzip first.
  return ENCODINGS.find((name) => accepts(request).encoding(name));
}

async function read(path: string): Promise<CachedFile> {
  // Locate the files from the package root. A relative path would not work, because the build places this
  // module at different directory depths.
  const manifestPath = modules.createRequire(import.meta.url).resolve('rumeur/package.json');
  const root = dirname(manifestPath);
  const br = await readFile(join(root, 'dist', `${path}.br`));
  const plain = await promisify(brotliDecompress)(br);
  return { br, gzip: await promisify(gzip)(plain), plain, etag: `W/"${hash('sha256', br, 'base64url')}"` };
}

const MISSING = `The console is not in this build of Rumeur: dist/console is missing.
A bundler does not copy that folder. Mark the package "rumeur" as external, or open the console of another peer.
`;

const buildPage = (loginCommand: string, program: string): string => `<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<meta name="login-command" content="${loginCommand}">
<meta name="program" content="${program}">
<title>Rumeur</title>
<link rel="icon" href="data:image/svg+xml,%3Csvg xmlns='http://www.w3.org/2000/svg' viewBox='0 0 8 8'%3E%3Ccircle cx='4' cy='4' r='3' fill='%231f55e0'/%3E%3C/svg%3E">
<link rel="stylesheet" href="console/style.css">
<script type="module" src="console/main.js"></script>
<body><noscript>The console needs JavaScript. <a href="cluster-status">Cluster status as JSON</a>, <a href="docs">API reference</a>.</noscript></body>
</html>
`;
