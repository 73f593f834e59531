/* The operations behind `rumeur backup create`. */
import * as z from 'zod';
import { MAX_LIST } from '../../contract/limits.ts';
import {
  boundedString,
  defineArgument,
  defineOption,
  flagOption,
} from '../../contract/parameter-builders.ts';
import { defineOperation, type Operation } from '../define-operation.ts';

const BACKUP_ID = defineArgument({
  name: 'id',
  description: 'the id that `startBackup` returned',
  example: 'V1StGXR8_Z5jdHi6B-myT',
  schema: () => z.string(),
});

export const BACKUP_OPERATIONS: readonly Operation[] = [
  defineOperation({
    name: 'startBackup',
    summary: 'starts a backup of all buckets, and returns the id to pass to `readBackup`',
    options: {
      withKeys: flagOption('include the signed records of members and tokens, but never a private key'),
      allowInconsistent: flagOption(
        'if a leader bucket is unavailable, accept a backup that may hold half of a transaction',
      ),
      buckets: defineOption<readonly string[]>(
        'only these local copies, by stored name. A peer uses it to complete its own backup',
        () => z.array(boundedString(100)).max(MAX_LIST),
        { commaSeparated: true },
      ),
    },
    output: ({ reply }) =>
      reply(z.strictObject({ id: z.string(), cluster: z.string(), startedAt: z.number() })),
    access: 'admin',
    resource: 'everything',
    alwaysAudited: true,
    http: { method: 'POST', path: '/backups' },
    uses: ['backupStreams'],
    handler: async (caller, _args, options) => {
      // An HTTP caller has no lasting connection, so only the idle timeout ends its backup.
      const isPeerRequest = options.buckets !== undefined;
      const hasConnection = caller.watches !== undefined || isPeerRequest;
      const disconnected = hasConnection ? caller.disconnectSignal?.() : undefined;
      const { backupStreams } = caller.services;
      return { value: await backupStreams.startDownload(options, disconnected, caller.replyWithinMs) };
    },
  }),
  defineOperation({
    name: 'readBackup',
    summary:
      'returns the next bytes of a backup in base64. Call it, one call at a time, until `done` is true',
    args: [BACKUP_ID],
    output: ({ reply }) => reply(z.strictObject({ data: z.string(), done: z.boolean() })),
    access: 'admin',
    resource: 'everything',
    http: { method: 'POST', path: '/backups/{id}/read' },
    uses: ['backupStreams'],
    handler: async ({ services }, [id]) => {
      const downloads = await services.backupStreams.loadDownloads();
      return { value: await downloads.read(id) };
    },
  }),
];
