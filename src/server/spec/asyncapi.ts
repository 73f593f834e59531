import * as z from 'zod';
import type { ErrorBody } from '../../model/base/errors.js';
import { VERSION } from '../../runtime/version.js';
import { ARGUMENTS } from '../../contract/schemas/arguments.js';
import { ANSWERS, change, peerName } from '../../contract/schemas/responses.js';
import { type Components, componentsOf, refTo, securitySchemes } from './components.js';
import { type BucketOf, exampleCall } from '../../contract/schemas/examples.js';
import type { Signature } from '../../contract/operation.js';
import { OPTIONS, type Schema } from '../../contract/options.js';
import { type ConnectedName, EVENTS } from '../socketio/table.js';
import type { Listener } from '../socketio/watches.js';
import { code } from '../../contract/schemas/shared.js';

const error = z.strictObject({
  code,
  message: z.string(),
  hint: z.string().exactOptional().describe('what to do about it'),
  retryable: z.literal(true).exactOptional().describe('the same may go well later'),
  details: z.record(z.string(), z.unknown()).exactOptional().describe('structured data about the error'),
}) satisfies z.ZodType<ErrorBody>;

const refusal = z.strictObject({ ok: z.literal(false), error });

const CONNECTED = {
  watch: z.strictObject({ value: z.strictObject({ id: z.string() }) }),
  unwatch: z.strictObject({ value: z.null() }),
  subscribe: z.strictObject({ value: z.strictObject({ id: z.string() }) }),
  unsubscribe: z.strictObject({ value: z.null() }),
} satisfies Record<ConnectedName, z.ZodObject>;

/** What a client hears without asking. */
const TOLD = {
  change: z
    .union([
      change.extend({ id: z.string(), cursor: z.string().exactOptional() }),
      z.strictObject({ id: z.string(), upToDate: z.literal(true), cursor: z.string() }),
    ])
    .describe('a change that a watch tells of; with `since` also where to go on, at any peer'),
  message: z
    .strictObject({ id: z.string(), topic: z.string(), message: z.unknown(), from: peerName })
    .describe('what was published to a topic'),
  failed: z
    .strictObject({ event: z.string(), id: z.string().exactOptional(), error })
    .describe('an event without an ack has failed, or a watch has ended'),
} satisfies Record<Exclude<keyof Listener, 'backlog' | 'broken'>, z.ZodType>;

export interface AsyncApi {
  readonly asyncapi: '3.0.0';
  readonly info: object;
  readonly defaultContentType: string;
  readonly servers: object;
  readonly channels: object;
  readonly operations: Readonly<Record<string, object>>;
  readonly components: { readonly schemas: Components; readonly securitySchemes: object };
}

const CHANNEL = '#/channels/peer';

/** The Socket.IO events as AsyncAPI 3.0, made of their table. The payload of a message is the list of an event's arguments, or what its ack gets. */
export function asyncApi(url: string, bucketOf: BucketOf): AsyncApi {
  const schemas: Record<string, z.ZodType> = { Refusal: refusal };
  const messages: Record<string, object> = {};
  const operations: Record<string, object> = {};
  const channel = { $ref: CHANNEL };
  const answers: Readonly<Record<string, z.ZodObject>> = { ...ANSWERS, ...CONNECTED };
  for (const event of EVENTS) {
    const { name, about, access } = event;
    const answer = `${name}Answer`;
    schemas[answer] = z.strictObject({ ok: z.literal(true), ...answers[name]?.shape });
    messages[name] = {
      name,
      summary: about,
      payload: argumentsOf(event),
      examples: [{ payload: exampleCall(event, bucketOf) }],
    };
    messages[answer] = { name: answer, payload: { oneOf: [refTo(answer), refTo('Refusal')] } };
    const reply = { channel, messages: [{ $ref: `${CHANNEL}/messages/${answer}` }] };
    operations[name] = { ...operationOf('receive', name), summary: about, tags: [{ name: access }], reply };
  }
  for (const [name, schema] of Object.entries(TOLD)) {
    schemas[name] = schema;
    const payload = { type: 'array', items: [refTo(name)], minItems: 1, additionalItems: false };
    messages[name] = { name, payload };
    operations[name] = { ...operationOf('send', name), summary: schema.description };
  }
  return {
    asyncapi: '3.0.0',
    info: {
      title: 'Rumeur',
      version: VERSION,
      description: 'The Socket.IO events of a peer. Each is answered by its ack.',
      license: { name: 'MIT' },
    },
    defaultContentType: 'application/json',
    servers: {
      peer: {
        host: new URL(url).host,
        pathname: `${new URL(url).pathname.replace(/\/$/, '')}/socket.io`,
        protocol: 'socket.io',
        security: [{ $ref: '#/components/securitySchemes/token' }],
      },
    },
    channels: { peer: { address: '/', description: 'the default namespace', messages } },
    operations,
    components: { schemas: componentsOf(schemas, 'draft-7'), securitySchemes },
  };
}

const operationOf = (action: 'receive' | 'send', name: string): object => ({
  action,
  channel: { $ref: CHANNEL },
  messages: [{ $ref: `${CHANNEL}/messages/${name}` }],
});

/** Every list of arguments that an event may come with: options may follow, and before them what may be left out. */
function argumentsOf({ args, optional, options }: Signature): object {
  const known = Object.fromEntries(options.map((name) => [name, OPTIONS[name]]));
  const last: Schema = { type: 'object', properties: known, additionalProperties: false };
  const lists = optional === undefined ? [args] : [args, [...args, optional]];
  const tuples = lists.map((names) => ({
    type: 'array',
    items: [...names.map((name) => ARGUMENTS[name]), last],
    minItems: names.length,
    additionalItems: false,
  }));
  return tuples.length === 1 ? { ...tuples[0] } : { anyOf: tuples };
}
