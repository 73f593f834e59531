import * as z from 'zod';
import { textOption } from '../../../contract/parameter-builders.ts';
import { KEY, parseWriteOptions } from '../../../contract/shared-arguments.ts';
import { getBucket, pickOptions } from '../../../contract/shared-options.ts';
import { defineOperation, type Operation } from '../../define-operation.ts';
import { routeByKey } from '../../placement/route-call.ts';
import { requireFeature } from '../engines/bucket-engine.ts';
import { buildPatch, FIELDS, REMOVE_OPTION, requirePatchSupport } from './patch-arguments.ts';
import { COMMIT_OPTIONS, toWritten, writeOne } from './write-one.ts';

export const PATCH_OPERATION: Operation = defineOperation({
  name: 'patch',
  summary: 'sets or removes some fields of an object, and keeps its TTL and tags',
  args: [KEY, FIELDS],
  options: {
    ...pickOptions('bucket', 'raw', 'ifVersion'),
    remove: REMOVE_OPTION,
    base: textOption('internal: the version for which a schema of the library has checked the result'),
    ...COMMIT_OPTIONS,
  },
  output: ({ reply, written, ackedBy }) => reply(z.strictObject({ ...written, ackedBy })),
  access: 'write',
  resource: 'content',
  policies: ['record', 'lww', 'leader'],
  http: { method: 'PATCH', path: '/key/{key}' },
  uses: ['engine', 'kv', 'storedBytes'],
  route: (call) => {
    requirePatchSupport(call.caller.services.engine);
    return routeByKey(call);
  },
  handler: (caller, [key, fields], options) => {
    const { engine, storedBytes } = caller.services;
    const { remove, base } = options;
    const patch = buildPatch(key, fields, remove, caller);
    requireFeature(engine, getBucket(options), 'patches');
    requirePatchSupport(engine);
    storedBytes.chargeRewrite(caller.auth.callerId, getBucket(options), key);
    const op = { ...patch, ...(base !== undefined && { base }), ...parseWriteOptions(options) };
    return writeOne(caller, op, options, toWritten);
  },
});
