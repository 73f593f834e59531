import { open, rm } from 'node:fs/promises';
import type { NewToken, TokenInfo } from '../../src/contract/schemas/admin.js';
import { RumeurError } from '../../src/model/base/errors.js';
import { CLUSTER, EVERYWHERE, parseGrant, TOPICS } from '../../src/model/security/grant.js';
import { getErrorCode } from '../../src/storage/disk-errors.js';
import {
  type CommandContext,
  type CommandModule,
  getTextOption,
  parseTtlOption,
  usageError,
} from '../command.js';
import { printDiagnostic, print } from '../output.js';
import { formatTable } from '../format/table.js';
import { formatExpiry } from '../format/security.js';

export const command: CommandModule = {
  usage: {
    arguments: [
      ['<action>', 'create, list or revoke'],
      ['[name]', 'of the token; for revoke also its id'],
    ],
    options: [
      ['--grant <grant>', "what it may do, such as 'read,write carts:*'; may be repeated", 'repeated'],
      ['--expires <time>', 'how long it holds: 2h, 30d (default: until it is revoked)'],
      ['--out <file>', 'write it to a new file that only you can read, instead of printing it'],
    ],
    details: `A token is shown once, and is good at all peers, which keep only its hash. A grant is read, write or admin, and a
bucket with a key, or with a prefix and *. To revoke a name ends all tokens of that name, and their sessions.`,
    examples: [
      "config1 token create web --grant 'read,write carts:*' --grant 'read catalog:*' --expires 30d",
      "config1 token create ada --grant 'admin *:*' --out ada.token",
      'config1 token list',
      'config1 token revoke web',
    ],
  },

  async run(context) {
    const [action, name] = context.arguments;
    // Who writes revoke --grant means less than would happen.
    const isBare = ['grant', 'expires', 'out'].every((option) => context.options[option] === undefined);
    if (action === 'create' && name !== undefined && 'grant' in context.options) await create(context, name);
    else if (action === 'revoke' && name !== undefined && isBare) await revoke(context, name);
    else if (action === 'list' && name === undefined && isBare) await list(context);
    else
      throw usageError(
        'token',
        "token takes: create <name> --grant 'read,write default:*', list, or revoke <name>",
      );
    return undefined;
  },
};

async function create(context: CommandContext, name: string): Promise<void> {
  const { session, options } = context;
  const wish = { grants: options['grant'], ...parseTtlOption(context, 'expires') };
  const out = getTextOption(context, 'out');
  const client = await session.connect();
  const buckets = Object.keys((await client.call('buckets', {})).value as object);
  const make = async (): Promise<NewToken> =>
    (await client.call('createToken', name, wish)).value as NewToken;
  const made: TokenInfo & { token?: string } = await (out === undefined ? make() : writeTokenFile(out, make));
  await print(`${session.json ? JSON.stringify(made) : (made.token ?? 'OK')}\n`);
  printDiagnostic(
    `(${out === undefined ? 'shown this once' : `in ${out}`}, good ${formatExpiry(made.expiresAt)})`,
  );
  // No error: the bucket may be yet to come.
  for (const { bucket } of made.grants.flatMap((grant) => parseGrant(grant) ?? []))
    if (![...buckets, EVERYWHERE, TOPICS, CLUSTER].includes(bucket))
      printDiagnostic(`this peer has no bucket ${bucket}: a grant is <accesses> <bucket>:<keys>`);
}

/** The file comes first: no token is made that nobody gets. */
async function writeTokenFile(path: string, make: () => Promise<NewToken>): Promise<TokenInfo> {
  const file = await open(path, 'wx', 0o600).catch((cause: unknown) => {
    throw new RumeurError('ARGUMENT_INVALID', `cannot make ${path} (${getErrorCode(cause)})`, {
      cause,
      hint: 'name a file that is not there yet, in a folder of yours',
    });
  });
  try {
    const { token, ...info } = await make();
    // Without a line break, which programs would send along.
    await file.writeFile(token);
    return info;
  } catch (error) {
    await rm(path);
    throw error;
  } finally {
    await file.close();
  }
}

async function list({ session }: CommandContext): Promise<void> {
  const client = await session.connect();
  const tokens = (await client.call('tokens', {})).value as TokenInfo[];
  const rows = tokens.map(({ name, id, expiresAt, grants }) => [
    name,
    id,
    formatExpiry(expiresAt),
    grants.join('; '),
  ]);
  await print(
    session.json ? `${JSON.stringify(tokens)}\n` : formatTable(['name', 'id', 'good', 'grants'], rows),
  );
}

async function revoke({ session }: CommandContext, name: string): Promise<void> {
  const client = await session.connect();
  const { count } = (await client.call('revokeToken', name, {})).value as { count: number };
  await print(session.json ? `${JSON.stringify({ count })}\n` : `${count} revoked\n`);
}
