import assert from 'node:assert';
import { parseAddedPeer } from '../../src/config/dns-peers.ts';
import { MAX_LINK_WAIT_MS } from '../../src/contract/limits.ts';
import { isRefusal } from '../../src/model/links/link-failure.ts';
import { getArgument, type CommandModule } from '../command.ts';
import { EXIT } from '../exit-codes.ts';
import { describeNewPeers } from '../format/describe-new-peers.ts';
import { formatLinkFailure } from '../format/link-failure.ts';
import { print, printDiagnostic } from '../output.ts';
import { isId } from '../../src/model/base/ids.ts';

export const command: CommandModule = {
  usage: {
    arguments: [['<url>', 'a URL, host:port, or the port of a peer on the same machine']],
    details: `Prints OK, or the cause and the fix. Exits with 4 if the link was refused, but with 0 if nothing
      answers. The peer keeps trying in both cases. Also undoes removePeer, and then accepts an id too.`,
    examples: ['config1 addPeer localhost:3004', 'config1 addPeer http://10.0.0.7:3001'],
  },

  async run(context) {
    const { cliSession } = context;
    const target = getArgument(context, 0);
    const url = isId(target) ? target : parseAddedPeer(target);
    const client = await cliSession.connect();
    const timeoutMs = cliSession.options.timeoutMs + MAX_LINK_WAIT_MS;
    const { value: outcome } = await client.callWithin(timeoutMs, 'addPeer', url, { wait: true });
    assert(outcome, 'the option wait makes the peer report an outcome');
    const { connected, failure } = outcome;
    if (cliSession.json) {
      await print(`${JSON.stringify({ url, ...outcome })}\n`);
    } else if (connected) {
      await print('OK\n');
    } else {
      const preface = failure && !isId(url) ? await describeNewPeers(cliSession, url, failure) : undefined;
      const cause = failure
        ? formatLinkFailure(failure, cliSession.command, preface)
        : 'getPeers shows the state';
      printDiagnostic(`${url} was added, but is not connected yet: ${cause}`);
    }
    // An address may be added before its peer starts, so only a refusal is an error.
    return failure && isRefusal(failure) ? EXIT.refused : EXIT.done;
  },
};
