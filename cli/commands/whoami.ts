import type { CommandModule } from '../command.ts';
import { printResult, formatName } from '../output.ts';
import { formatValidity } from '../format/security.ts';

export const command: CommandModule = {
  usage: {
    arguments: [],
    details: "Prints the token's name and expiry, if any, then one grant per line.",
    examples: ['config1 whoami', '--url https://db.example --token-file web.token whoami'],
  },

  async run({ cliSession }) {
    const client = await cliSession.connect();
    const { value } = await client.call('whoami', {});
    const { name, grants, expiresAt } = value;
    let identity = name ?? 'anonymous (no token)';
    if (expiresAt !== null) identity += `, ${formatValidity(expiresAt)}`;
    const lines = [identity, ...grants].map(formatName);
    await printResult(cliSession, value, `${lines.join('\n  ')}\n`);
    return undefined;
  },
};
