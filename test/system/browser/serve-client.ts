import type * as Esbuild from 'esbuild';
import { once } from 'node:events';
import { createServer } from 'node:http';
import { createRequire } from 'node:module';
import type { AddressInfo } from 'node:net';
import { ROOT } from '../../tools/markdown.ts';

export interface ClientSite {
  readonly origin: string;
  close(): void;
}

/** Serves the bundled client as `/connect.js` and its chunks. Every other path is an empty page. */
export async function serveClient(): Promise<ClientSite> {
  const esbuild = createRequire(import.meta.url)('esbuild') as typeof Esbuild;
  const { outputFiles } = await esbuild.build({
    absWorkingDir: ROOT,
    entryPoints: { connect: 'src/client/connect-browser.ts' },
    format: 'esm',
    bundle: true,
    splitting: true,
    outdir: '/',
    write: false,
  });
  const site = createServer(({ url }, response) => {
    const script = outputFiles.find(({ path }) => path === url)?.text;
    response.writeHead(200, { 'content-type': script ? 'text/javascript' : 'text/html' }).end(script ?? '');
  });
  await once(site.listen(0, '127.0.0.1'), 'listening');
  const { port } = site.address() as AddressInfo;
  return { origin: `http://127.0.0.1:${port}`, close: () => void site.close() };
}
