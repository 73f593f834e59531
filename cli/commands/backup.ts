import { type CommandModule, getArgument, usageError } from '../command.ts';

export const command: CommandModule = {
  usage: {
    arguments: [
      ['<action>', 'create, verify or list'],
      ['<location>', 'a file, a directory (ending with a slash, if it is new), or s3://bucket/prefix'],
    ],
    options: [
      [
        '--with-keys',
        "create: include the members and tokens of a secure cluster, and the peer's private key if it is on this machine",
      ],
      [
        '--allow-inconsistent',
        'create: if a leader bucket is unavailable, accept a backup that may hold half of a transaction',
      ],
    ],
    choices: { '<action>': ['create', 'verify', 'list'] },
    details: `create takes a consistent snapshot of all buckets of a running peer, while writes continue. It
      contains every write that any peer had acknowledged, and names the peers that were unreachable. It needs
      the grant "admin *:*". A failed backup replaces no file. verify checks all checksums of a backup, or of
      the newest in a directory. Both exit with 4 if the backup lacks a bucket or a shard; create still stores
      it. Only create needs a peer. S3 needs the package @aws-sdk/client-s3, and uses the standard AWS
      credentials, AWS_REGION and AWS_ENDPOINT_URL.`,
    examples: [
      'config1 backup create backups/',
      'config1 backup create before-upgrade.backup --with-keys',
      'backup verify backups/',
      'backup list s3://my-bucket/shop',
    ],
  },

  async run(context) {
    const { cliSession, options } = context;
    const action = getArgument(context, 0);
    const location = getArgument(context, 1);
    const withKeys = options['withKeys'] === true;
    const allowInconsistent = options['allowInconsistent'] === true;
    if (cliSession.options.bucket !== undefined) {
      throw usageError('backup', 'a backup contains all buckets; pass --bucket to restore instead');
    }
    if (withKeys && action !== 'create') throw usageError('backup', '--with-keys applies only to create');
    if (allowInconsistent && action !== 'create') {
      throw usageError('backup', '--allow-inconsistent applies only to create');
    }
    if (action === 'create') {
      const { createBackup } = await import('../backup/create.ts');
      return createBackup(cliSession, location, { withKeys, allowInconsistent });
    }
    if (action === 'verify') {
      const { verifySource } = await import('../backup/verify.ts');
      return verifySource(cliSession, location);
    }
    if (action !== 'list') {
      throw usageError('backup', 'expected create, verify or list, followed by a location');
    }
    const { printBackups } = await import('../backup/print-backups.ts');
    await printBackups(cliSession, location);
    return undefined;
  },
};
