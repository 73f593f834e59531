import * as z from 'zod';
import { parseRange } from '../../../contract/shared-arguments.ts';
import { getBucket, pickOptions, VISIBILITY_OPTIONS } from '../../../contract/shared-options.ts';
import { defineOperation, type Operation } from '../../define-operation.ts';
import { routeCount } from '../../placement/route-call.ts';
import { runInvalidate } from './bulk-delete-checks.ts';
import { clearRange } from './clear-range.ts';
import { routeClear, withClearReport } from './clear-reports.ts';

export const BULK_DELETE_OPERATIONS: readonly Operation[] = [
  withClearReport(
    defineOperation({
      name: 'clear',
      summary: 'deletes all keys with a prefix or in a range, and returns their count',
      options: { ...pickOptions('bucket', 'prefix', 'from', 'to', 'all', 'dryRun'), ...VISIBILITY_OPTIONS },
      output: ({ reply, count }) => reply(z.strictObject({ count })),
      access: 'write',
      resource: 'range',
      http: { method: 'DELETE', path: '/keys' },
      route: routeClear,
      uses: ['kv'],
      handler: async ({ services, signal }, _args, options) => {
        const bucket = getBucket(options);
        const range = parseRange(options);
        const count = await clearRange(services.kv, bucket, range, { ...options, signal });
        return { value: { count } };
      },
    }),
  ),
  defineOperation({
    name: 'invalidate',
    summary:
      'deletes all values that match a tag, a prefix or a pattern, including older writes that have not arrived yet',
    options: { ...pickOptions('bucket', 'tag', 'prefix', 'pattern', 'all', 'dryRun'), ...VISIBILITY_OPTIONS },
    output: ({ reply, count }) => reply(z.strictObject({ count })),
    access: 'write',
    resource: 'range',
    policies: ['lww', 'record', 'leader'],
    http: { method: 'POST', path: '/invalidate' },
    route: routeCount,
    uses: ['kv'],
    handler: async ({ services }, _args, options) => ({
      value: { count: await runInvalidate(services, getBucket(options), options) },
    }),
  }),
];
