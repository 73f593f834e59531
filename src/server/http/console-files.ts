import type { Buffer } from 'node:buffer';
import { hash } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import type { IncomingMessage, OutgoingHttpHeaders, ServerResponse } from 'node:http';
// Not by name: the banner that bundles are commonly given imports `createRequire` too.
import modules from 'node:module';
import { dirname, join } from 'node:path';
import { gunzipSync } from 'node:zlib';
import { type RumeurError, toRumeurError } from '../../model/base/errors.js';
import { matchesEtag } from './etag.js';

/** All that the build makes of `console/`; each lies there compressed. */
const FILES: ReadonlyMap<string, string> = new Map([
  ['/console/main.js', 'text/javascript'],
  ['/console/worker.js', 'text/javascript'],
  ['/console/style.css', 'text/css'],
]);

type Report = (error: RumeurError, operation: string) => void;

interface File {
  readonly packed: Buffer;
  readonly plain: Buffer;
  readonly etag: string;
}

/** Serves the console, without the framework: to load that takes longer than all the rest of the first page. */
export class ConsoleFiles {
  readonly #headers: OutgoingHttpHeaders;
  readonly #report: Report;
  readonly #files = new Map<string, File>();

  /** @param others urls of further peers that the page may talk to */
  constructor(others: readonly string[], report: Report) {
    this.#report = report;
    const sockets = ["'self'", ...others.map((url) => url.replace(/^http/, 'ws'))].join(' ');
    this.#headers = {
      'content-security-policy': `default-src 'none'; script-src 'self'; style-src 'self'; img-src data:; connect-src ${sockets}; base-uri 'none'; form-action 'none'; frame-ancestors 'none'`,
      'x-content-type-options': 'nosniff',
      'cache-control': 'no-cache',
      vary: 'accept, accept-encoding',
    };
  }

  /** @returns whether it is ours to answer. Who asks for `/` and is no browser gets a few lines of text elsewhere. */
  serve(request: IncomingMessage, response: ServerResponse): boolean {
    const { method, url = '' } = request;
    if (method !== 'GET' && method !== 'HEAD') return false;
    if (FILES.has(url)) void this.#send(url, request, response);
    else if (
      (url === '/' || url.startsWith('/?')) &&
      request.headers.accept?.includes('text/html') === true
    ) {
      response.writeHead(200, { ...this.#headers, 'content-type': 'text/html; charset=utf-8' }).end(PAGE);
    } else return false;
    return true;
  }

  async #send(path: string, { headers }: IncomingMessage, response: ServerResponse): Promise<void> {
    try {
      const file = this.#files.get(path) ?? (await read(path));
      this.#files.set(path, file);
      const isPacked = /\bgzip\b(?!;\s*q=0(\.0*)?(,|$))/.test(headers['accept-encoding'] ?? '');
      response.writeHead(matchesEtag(headers['if-none-match'], file.etag) ? 304 : 200, {
        ...this.#headers,
        'content-type': `${FILES.get(path)}; charset=utf-8`,
        etag: file.etag,
        ...(isPacked && { 'content-encoding': 'gzip' }),
      });
      response.end(isPacked ? file.packed : file.plain);
    } catch (thrown) {
      this.#report(toRumeurError(thrown), 'console');
      response
        .writeHead(500, { 'content-type': 'text/plain' })
        .end('The console is not in this build of Rumeur: dist/console is missing.\n');
    }
  }
}

async function read(path: string): Promise<File> {
  // This module runs from several places of the package.
  const root = dirname(modules.createRequire(import.meta.url).resolve('rumeur/package.json'));
  const packed = await readFile(join(root, 'dist', `${path}.gz`));
  return { packed, plain: gunzipSync(packed), etag: `W/"${hash('sha256', packed, 'base64url')}"` };
}

const PAGE = `<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<title>Rumeur</title>
<link rel="icon" href="data:image/svg+xml,%3Csvg xmlns='http://www.w3.org/2000/svg' viewBox='0 0 8 8'%3E%3Ccircle cx='4' cy='4' r='3' fill='%231f55e0'/%3E%3C/svg%3E">
<link rel="stylesheet" href="console/style.css">
<script type="module" src="console/main.js"></script>
<body><noscript>The console needs JavaScript. <a href="cluster-status">The same as JSON</a>, <a href="docs">all that a peer answers</a>.</noscript></body>
</html>
`;
