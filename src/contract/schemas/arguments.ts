import { MAX_LOCK_NAME_BYTES } from '../../model/consensus/proposal.js';
import { MAX_KEY_BYTES, MAX_VOTERS } from '../../protocol/limits.js';
import { MAX_DELAY_MS } from '../types/demo-topology.js';
import { OPTIONS, type Schema } from '../options.js';

/** Values of one `setMany` or `batch`, and members of one `sadd` or `srem`: what holds up the event loop for a few milliseconds. */
export const MAX_LIST = 1000;

const key: Schema = {
  type: 'string',
  minLength: 1,
  maxLength: MAX_KEY_BYTES,
  description: `at most ${MAX_KEY_BYTES} bytes of UTF-8`,
  examples: ['Ville'],
};
const value: Schema = { description: 'any JSON; every digit stays as it is', examples: ['Lyon'] };
const member: Schema = { type: 'string', maxLength: MAX_KEY_BYTES };

/** A key in a `batch`. */
const change: Schema = {
  type: 'object',
  properties: {
    key,
    value,
    deleted: { type: 'boolean', description: 'true instead of a value: the key is deleted' },
    ifVersion: OPTIONS.ifVersion,
    ttlMs: OPTIONS.ttlMs,
    expiresAt: OPTIONS.expiresAt,
    tags: OPTIONS.tags,
  },
  required: ['key'],
  additionalProperties: false,
};

/** What each argument is, by the name that it has in messages: for docs, and for clients and tests that are made of them. */
export const ARGUMENTS = {
  key,
  value,
  '[[key, value], ...]': {
    type: 'array',
    maxItems: MAX_LIST,
    items: { type: 'array', minItems: 2, maxItems: 2 },
    description: 'keys, each with its value',
    examples: [[['Ville', 'Lyon']]],
  },
  '[{ key, value }, ...]': {
    type: 'array',
    maxItems: MAX_LIST,
    items: change,
    description: 'keys, each with its value or `deleted: true`; `ifVersion` and `ttlMs` as in `set`',
    examples: [
      [
        { key: 'Ville', value: 'Lyon' },
        { key: 'Village', deleted: true },
      ],
    ],
  },
  by: {
    type: 'integer',
    minimum: Number.MIN_SAFE_INTEGER,
    maximum: Number.MAX_SAFE_INTEGER,
    description: 'by how much; default: 1',
    examples: [3],
  },
  'member or [members]': {
    type: ['string', 'array'],
    maxLength: MAX_KEY_BYTES,
    maxItems: MAX_LIST,
    items: member,
    description: `one, or at most ${MAX_LIST}`,
    examples: [['ville', 'histoire']],
  },
  url: {
    type: ['string', 'integer'],
    description: 'a url, host:port or the port of a peer of this machine',
    examples: ['localhost:3002'],
  },
  invitation: {
    type: 'string',
    description: 'the invitation that `invite` returned',
    examples: ['rumeur://host1:3001/#k7Qm...'],
  },
  peer: {
    type: ['string', 'integer'],
    description: 'the url, name or id of a peer',
    examples: ['localhost:3002'],
  },
  '[peers]': {
    type: 'array',
    minItems: 1,
    maxItems: MAX_VOTERS,
    items: { type: ['string', 'integer'] },
    description: 'the url, name or id of each',
    examples: [['node1', 'node2', 'node4']],
  },
  name: {
    type: 'string',
    minLength: 1,
    maxLength: MAX_LOCK_NAME_BYTES,
    description: `of a lock: at most ${MAX_LOCK_NAME_BYTES} bytes of UTF-8; of a token: 40 characters`,
    examples: ['backup'],
  },
  topic: {
    type: 'string',
    minLength: 1,
    maxLength: MAX_KEY_BYTES,
    description: `at most ${MAX_KEY_BYTES} bytes of UTF-8`,
    examples: ['orders.new'],
  },
  version: {
    type: 'string',
    description: 'the identity of a write, as `set`, `entries` and `explain` tell it',
    examples: ['V1StGXR8_Z5jdHi6B-myT.1'],
  },
  fault: {
    type: 'object',
    properties: {
      do: { type: 'string', pattern: '^(cut|slow|heal|stop|kill|start)$' },
      links: { type: 'array', items: { type: 'array', minItems: 2, maxItems: 2, items: { type: 'string' } } },
      delayMs: { type: 'integer', minimum: 0, maximum: MAX_DELAY_MS },
      peer: { type: 'string' },
    },
    required: ['do'],
    additionalProperties: false,
    description:
      '`cut`, `heal` or `slow` (by `delayMs`) these `links`, without them all; `stop`, `kill` or `start` this `peer`',
    examples: [{ do: 'cut', links: [['peer1', 'peer2']] }],
  },
  pattern: { type: 'string', description: '`*` stands for any characters', examples: ['orders.*'] },
  message: { description: 'any JSON, or bytes', examples: [{ id: 42 }] },
  id: { type: 'string', description: 'as `watch` has answered it', examples: ['V1StGXR8_Z5jdHi6B-myT'] },
} as const satisfies Readonly<Record<string, Schema>>;

export type ArgumentName = keyof typeof ARGUMENTS;

/** The members that a change in a `batch` may have. */
export const CHANGE_MEMBERS: readonly string[] = Object.keys(change.properties ?? {});
