import { isLoopbackUrl } from '../../src/model/base/address-checks.ts';
import { MINUTE_MS } from '../../src/model/base/time-units.ts';
import type { CommandModule } from '../command.ts';
import { escapeControlCharacters, printDiagnostic, printResult } from '../output.ts';
import type { TargetPeer } from '../target-peer.ts';

export const command: CommandModule = {
  usage: {
    arguments: [],
    details: `For a secure peer, the link logs a browser in. It works once, for five minutes, and only at
      that peer. The login has the grants of the caller, and ends when the caller's token does. With a config,
      the caller is the local administrator. For a peer without security, the link is just the address.`,
    examples: ['host1 console', '--url https://db.example --token-file ada.token console'],
  },

  async run({ cliSession }) {
    const target = await cliSession.target();
    const client = await cliSession.connect();
    const { path, ttlMs } = (await client.call('consoleLink', {})).value;
    const url = chooseOrigin(target, client.url) + path;
    await printResult(cliSession, { url, ttlMs }, `${escapeControlCharacters(url)}\n`);
    if (ttlMs === null) return undefined;
    printDiagnostic(`(open it in a browser; it logs you in once, within ${ttlMs / MINUTE_MS} minutes)`);
    if (target.secureConfig) {
      const { findRemoteUrl } = await import('../security/startup-banner.ts');
      const remoteUrl = await findRemoteUrl(target.secureConfig, target.secureConfig.port);
      if (isLoopbackUrl(remoteUrl)) return undefined;
      printDiagnostic(
        `on another machine, replace ${target.url} with ${remoteUrl}. If the browser warns, compare the certificate with: ${cliSession.self} fingerprint --pem`,
      );
    }
    return undefined;
  },
};

/** A secure peer also serves `http://` to its own machine, where a browser then shows no certificate warning. */
function chooseOrigin({ url, isFromConfig }: TargetPeer, connectedUrl: string): string {
  const isLocal = isFromConfig || isLoopbackUrl(url);
  // Another endpoint of `--url` may have responded.
  const hasResponded = connectedUrl === url.replace(/^http:/, 'https:');
  return isLocal && hasResponded ? url : connectedUrl;
}
