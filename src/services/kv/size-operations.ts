/** The reads behind `du`. They take the sizes from the index, and send no values. */
import { DEFAULT_PAGE_ROWS, MAX_PAGE_BYTES } from '../../contract/limits.ts';
import { andThen } from '../../plumbing/async/maybe-promise.ts';
import { KEY, parseRange } from '../../contract/shared-arguments.ts';
import { getBucket, pickOptions } from '../../contract/shared-options.ts';
import { defineOperation, type Operation } from '../define-operation.ts';
import { routeScan } from '../placement/route-call.ts';
import { toPageReply } from './operations.ts';

export const SIZE_OPERATIONS: readonly Operation[] = [
  defineOperation({
    name: 'size',
    summary: 'returns the size of a key and its value',
    args: [KEY],
    options: pickOptions('bucket', 'after'),
    output: ({ reply, keySize }) => reply(keySize),
    access: 'read',
    resource: 'key',
    http: { method: 'GET', path: '/size/{key}' },
    uses: ['kv'],
    handler: ({ services }, [key], options) => {
      const { after } = parseRange(options);
      return andThen(services.kv.measure(getBucket(options), key, after), (value) => ({ value }));
    },
  }),
  defineOperation({
    name: 'sizes',
    summary: 'lists keys with their sizes',
    options: pickOptions('bucket', 'prefix', 'after', 'limit'),
    output: ({ page, keySize }) => page(keySize),
    access: 'read',
    resource: 'range',
    http: { method: 'GET', path: '/sizes', list: 'sizes' },
    uses: ['kv'],
    handler: ({ services, maxPageBytes = MAX_PAGE_BYTES }, _args, options) => {
      const { limit = DEFAULT_PAGE_ROWS } = options;
      const range = { ...parseRange(options), limit, maxBytes: maxPageBytes };
      const page = services.kv.scanSizes(getBucket(options), range);
      return andThen(page, (found) => toPageReply(found, (row) => row));
    },
    streamsPages: true,
    route: routeScan,
  }),
];
