import type * as Esbuild from 'esbuild';
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { readFile } from 'node:fs/promises';
import { createServer, type ServerResponse } from 'node:http';
import { createRequire } from 'node:module';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { JwtSigner } from '../../../tools/jwt-signer.ts';
import { ROOT } from '../../../tools/markdown.ts';

/** Replaces a text that occurs exactly once in a file of `src/local`. */
export interface Patch {
  readonly file: string;
  readonly from: string;
  readonly to: string;
}

/** What the token endpoint knows about one device. A test may change it at any time. */
export interface Login {
  /** `undefined` after a logout. */
  subject: string | undefined;
  ttlMs: number;
  isReachable: boolean;
}

const PAGE = '<!doctype html><link rel="icon" href="data:,"><script src="/app.js"></script>';

/** The server of the application. Its page stays reachable for an offline device, as with a service worker. */
export class Site {
  readonly signer = new JwtSigner();
  readonly #server = createServer(({ url = '' }, response) => this.#respond(url, response));
  readonly #logins = new Map<string, Login>();
  #script = '';

  get origin(): string {
    return `http://127.0.0.1:${(this.#server.address() as AddressInfo).port}`;
  }

  /** @throws if a patch does not apply */
  async open(patches: readonly Patch[]): Promise<void> {
    this.#script = await bundlePage(patches);
    await once(this.#server.listen(0, '127.0.0.1'), 'listening');
  }

  /** Returns the path that serves the tokens of this login. */
  addLogin(login: Login): string {
    const path = `/token/${randomUUID()}`;
    this.#logins.set(path, login);
    return path;
  }

  close(): void {
    this.#server.close();
    this.#server.closeAllConnections();
  }

  #respond(path: string, response: ServerResponse): void {
    const login = this.#logins.get(path);
    response.setHeader('cache-control', 'no-store');
    if (login) this.#sendToken(login, response);
    else if (path === '/app.js') response.setHeader('content-type', 'text/javascript').end(this.#script);
    else response.setHeader('content-type', 'text/html').end(PAGE);
  }

  #sendToken({ subject, ttlMs, isReachable }: Login, response: ServerResponse): void {
    if (!isReachable) response.destroy();
    else if (subject === undefined) response.writeHead(401).end();
    else response.end(this.signer.sign(subject, { ttlMs }));
  }
}

async function bundlePage(patches: readonly Patch[]): Promise<string> {
  const esbuild = createRequire(import.meta.url)('esbuild') as typeof Esbuild;
  const { outputFiles } = await esbuild.build({
    absWorkingDir: ROOT,
    entryPoints: ['test/system/browser/local/page-main.ts'],
    bundle: true,
    write: false,
    logLevel: 'silent',
    plugins: [createPatchPlugin(patches)],
  });
  return outputFiles[0]?.text ?? '';
}

function createPatchPlugin(patches: readonly Patch[]): Esbuild.Plugin {
  const unapplied = new Set(patches);
  const load = async ({ path }: Esbuild.OnLoadArgs): Promise<Esbuild.OnLoadResult> => {
    let contents = await readFile(path, 'utf8');
    for (const patch of patches.filter(({ file }) => path === join(ROOT, 'src/local', file))) {
      const parts = contents.split(patch.from);
      if (parts.length !== 2) continue;
      contents = parts.join(patch.to);
      unapplied.delete(patch);
    }
    return { contents, loader: 'ts' };
  };
  const listErrors = (): Esbuild.PartialMessage[] =>
    [...unapplied].map(({ file, from }) => ({ text: `a patch needs "${from}" exactly once in ${file}` }));
  return {
    name: 'patch',
    setup(build) {
      build.onLoad({ filter: /src[/\\]local[/\\].*\.ts$/ }, load);
      build.onEnd(() => ({ errors: listErrors() }));
    },
  };
}
