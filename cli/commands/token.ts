import { open, rm } from 'node:fs/promises';
import type { NewToken, TokenInfo } from '../../src/contract/schemas/lock-and-admin-replies.ts';
import { RumeurError } from '../../src/model/base/errors.ts';
import { CLUSTER, EVERYWHERE, parseGrant, TOPICS } from '../../src/model/security/grant.ts';
import { getErrorCode } from '../../src/storage/disk-errors.ts';
import {
  type CommandContext,
  type CommandModule,
  getTextOption,
  parseDurationOption,
  usageError,
} from '../command.ts';
import { printDiagnostic, printResult } from '../output.ts';
import { formatTable } from '../format/table.ts';
import { formatExpiry, formatValidity } from '../format/security.ts';
import { ignoreUndeletable } from '../../src/storage/optional-file-features.ts';

const OWNER_ONLY_MODE = 0o600;

export const command: CommandModule = {
  usage: {
    arguments: [
      ['<action>', 'create, list or revoke'],
      ['[name]', "the token's name; revoke also accepts its id"],
    ],
    options: [
      ['--grant <grant>', 'a permission, such as "read,write carts:*"; may be repeated', 'repeated'],
      ['--expires <time>', 'how long the token is valid: 2h, 30d (default: until revoked)'],
      ['--out <file>', 'write the token to a new file that only you can read, instead of printing it'],
    ],
    choices: { '<action>': ['create', 'list', 'revoke'] },
    details: `A token is shown only once and is valid at all peers, which store only its hash. A grant
      consists of read, write or admin, a bucket, and a key or a prefix followed by *. Revoking a name revokes
      all tokens with that name and closes their sessions.`,
    examples: [
      'config1 token create web --grant "read,write carts:*" --grant "read catalog:*" --expires 30d',
      'config1 token create ada --grant "admin *:*" --out ada.token',
      'config1 token list',
      'config1 token revoke web',
    ],
  },

  async run(context) {
    const [action, name] = context.arguments;
    // Reject options for `revoke` and `list`. If options were ignored, a user who types `revoke --grant` to
    // revoke a single grant would revoke the whole token.
    const hasNoOptions = ['grant', 'expires', 'out'].every((option) => context.options[option] === undefined);
    if (action === 'create' && name !== undefined && 'grant' in context.options) {
      await create(context, name);
    } else if (action === 'revoke' && name !== undefined && hasNoOptions) {
      await revoke(context, name);
    } else if (action === 'list' && name === undefined && hasNoOptions) {
      await list(context);
    } else {
      throw usageError(
        'token',
        `expected token create <name> --grant "read,write default:*", token list, or token revoke <name>. To log in to the console, run ${context.cliSession.command} console`,
      );
    }
    return undefined;
  },
};

async function create(context: CommandContext, name: string): Promise<void> {
  const { cliSession, options } = context;
  const tokenOptions = {
    grants: options['grant'] as string[] | undefined,
    ttlMs: parseDurationOption(context, 'expires'),
  };
  const out = getTextOption(context, 'out');
  const client = await cliSession.connect();
  const { value: buckets } = await client.call('buckets', {});
  const issue = async (): Promise<NewToken> => (await client.call('createToken', name, tokenOptions)).value;
  const created: TokenInfo & { token?: string } =
    out === undefined ? await issue() : await writeTokenFile(out, issue);
  await printResult(cliSession, created, `${created.token ?? 'OK'}\n`);
  const note = out === undefined ? 'shown only once' : `saved in ${out}`;
  printDiagnostic(`(${note}, valid ${formatValidity(created.expiresAt)})`);
  // An unknown bucket is a warning and not an error, because the bucket may be added later.
  const validNames = [...Object.keys(buckets), EVERYWHERE, TOPICS, CLUSTER];
  const grants = created.grants.flatMap((grant) => parseGrant(grant) ?? []);
  for (const { bucket } of grants) {
    if (!validNames.includes(bucket)) {
      printDiagnostic(`this peer has no bucket ${bucket}; the grant syntax is <permissions> <bucket>:<keys>`);
    }
  }
}

/** Creates the file before requesting the token, so that no token is issued if the file cannot be created. */
async function writeTokenFile(path: string, issue: () => Promise<NewToken>): Promise<TokenInfo> {
  const file = await open(path, 'wx', OWNER_ONLY_MODE).catch((cause: unknown) => {
    throw new RumeurError('ARGUMENT_INVALID', `cannot create ${path} (${getErrorCode(cause)})`, {
      cause,
      hint: 'choose a file that does not exist yet, in a directory that you can write to',
    });
  });
  try {
    const { token, ...info } = await issue();
    // Write no trailing newline, because programs that read the file would send it as part of the token.
    await file.writeFile(token);
    return info;
  } catch (error) {
    await rm(path).catch(ignoreUndeletable);
    throw error;
  } finally {
    await file.close();
  }
}

async function list({ cliSession }: CommandContext): Promise<void> {
  const client = await cliSession.connect();
  const { value: tokens } = await client.call('tokens', {});
  const { clock } = (await client.call('status', {})).value;
  const rows = tokens.map(({ name, id, expiresAt, grants }) => [
    name,
    id,
    formatExpiry(expiresAt, clock),
    grants.join('; '),
  ]);
  await printResult(cliSession, tokens, () => formatTable(['name', 'id', 'valid', 'grants'], rows));
}

async function revoke({ cliSession }: CommandContext, name: string): Promise<void> {
  const client = await cliSession.connect();
  const { count } = (await client.call('revokeToken', name, {})).value;
  await printResult(cliSession, { count }, `${count} revoked\n`);
}
