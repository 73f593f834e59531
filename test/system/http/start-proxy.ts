import { parseCodeBlocks, readPage } from '../../tools/markdown.ts';
import type { PeerFixture } from '../../tools/peer-fixture.ts';
import { requireProgram } from '../../tools/programs.ts';
import { Terminal } from '../../tools/terminal.ts';

/** Each function writes a configuration to a file, and returns the arguments that run it in the foreground. */
const LAUNCHERS = {
  nginx(peers: PeerFixture, config: string): string[] {
    const paths = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'].map(
      (kind) => `${kind}_temp_path ${peers.folder}/${kind};`,
    );
    const main = `daemon off; master_process off; pid ${peers.folder}/pid; events {}`;
    const file = peers.write('nginx.conf', `${main} http { access_log off; ${paths.join(' ')}\n${config} }`);
    return ['-e', 'stderr', '-c', file];
  },
  haproxy: (peers: PeerFixture, config: string): string[] => [
    '-db',
    '-f',
    peers.write('haproxy.cfg', `global\n  maxconn 100\n${config.trimEnd()}\n`),
  ],
};

/** Returns the guide's configurations for a proxy, in order. */
export function readProxyConfigs(name: keyof typeof LAUNCHERS): string[] {
  const blocks = parseCodeBlocks(readPage('docs/guides/deploy.md'));
  return blocks.filter(({ language }) => language === name).map(({ text }) => text);
}

/** Starts a proxy that ends with the fixture. The caller must wait until it listens. */
export function startProxy(name: keyof typeof LAUNCHERS, config: string, peers: PeerFixture): Terminal {
  const proxy = new Terminal([requireProgram(name), ...LAUNCHERS[name](peers, config)], peers.folder);
  peers.track({ close: () => proxy.kill() });
  return proxy;
}
