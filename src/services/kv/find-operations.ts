/** The reads that return a number or a boolean, and send no values. */
import * as z from 'zod';
import type { Reply } from '../../contract/operation.ts';
import { KEY, SET_MEMBER } from '../../contract/shared-arguments.ts';
import { getBucket, pickOptions } from '../../contract/shared-options.ts';
import { andThen } from '../../plumbing/async/maybe-promise.ts';
import { readManyWithConsistency, readWithConsistency } from '../consensus/linearizable-read.ts';
import { defineOperation, type Operation } from '../define-operation.ts';
import { routeCount } from '../placement/route-call.ts';
import { findBudget } from './operations.ts';
import { parseSelection, SELECTION_OPTIONS } from './reads/parse-selection.ts';

const toBooleanReply = (value: boolean): Reply<boolean> => ({ value });
const toCountReply = (count: number): Reply<{ count: number }> => ({ value: { count } });

export const FIND_OPERATIONS: readonly Operation[] = [
  defineOperation({
    name: 'has',
    summary: 'returns whether a key has a value',
    args: [KEY],
    options: pickOptions('bucket', 'consistency'),
    output: ({ reply }) => reply(z.boolean()),
    access: 'read',
    resource: 'key',
    uses: ['kv', 'storedBytes'],
    handler: (caller, [key], options) => {
      const { kv } = caller.services;
      const read = () => kv.has(getBucket(options), key, findBudget(caller));
      return andThen(readWithConsistency(kv, options, read, [key]), toBooleanReply);
    },
  }),
  defineOperation({
    name: 'count',
    summary: 'counts the keys with a prefix, in a range or with a tag',
    options: { ...SELECTION_OPTIONS, ...pickOptions('consistency') },
    output: ({ reply, count }) => reply(z.strictObject({ count })),
    access: 'read',
    resource: 'range',
    http: { method: 'GET', path: '/count' },
    route: routeCount,
    uses: ['consensus', 'engine', 'kv', 'storedBytes'],
    handler: (caller, _args, options) => {
      const { services } = caller;
      const range = parseSelection(caller, options);
      const read = () =>
        andThen(services.kv.count(getBucket(options), range, findBudget(caller)), toCountReply);
      return readManyWithConsistency(services, options, read, { range });
    },
  }),
  defineOperation({
    name: 'sismember',
    summary: 'returns whether a set has a member',
    args: [KEY, SET_MEMBER],
    options: pickOptions('bucket', 'consistency'),
    output: ({ reply }) => reply(z.boolean()),
    access: 'read',
    resource: 'key',
    policies: ['set', 'leader'],
    http: { method: 'GET', path: '/sismember/{key}' },
    uses: ['kv', 'storedBytes'],
    handler: (caller, [key, member], options) => {
      const { kv } = caller.services;
      const read = () => kv.hasMember(getBucket(options), key, member, findBudget(caller));
      return andThen(readWithConsistency(kv, options, read, [key]), toBooleanReply);
    },
  }),
  defineOperation({
    name: 'scard',
    summary: 'counts the members of a set',
    args: [KEY],
    options: pickOptions('bucket', 'consistency'),
    output: ({ reply, count }) => reply(z.strictObject({ count })),
    access: 'read',
    resource: 'key',
    policies: ['set', 'leader'],
    http: { method: 'GET', path: '/scard/{key}' },
    uses: ['kv', 'storedBytes'],
    handler: (caller, [key], options) => {
      const { kv } = caller.services;
      const read = () => kv.countMembers(getBucket(options), key, findBudget(caller));
      return andThen(readWithConsistency(kv, options, read, [key]), toCountReply);
    },
  }),
];
