import * as z from 'zod';
import type { ErrorBody } from '../../model/base/errors.ts';
import { VERSION } from '../../model/base/package-version.ts';
import * as shared from '../../contract/schemas/index.ts';
import { type Components, buildComponents, refTo, securitySchemes } from './components.ts';
import { type ExampleBucket, exampleCall } from './examples.ts';
import { usesSession, type Signature } from '../../contract/operation.ts';
import { pickOptions } from '../../contract/shared-options.ts';
import { toJsonSchema } from '../../contract/parameter-builders.ts';
import { OPERATIONS, type WatchListener } from '../../services/dispatcher.ts';

const { change, code, peerRef } = shared;

const error = z.strictObject({
  code,
  message: z.string(),
  hint: z.string().exactOptional().describe('how to resolve the error'),
  retryable: z.literal(true).exactOptional().describe('a retry may succeed'),
  details: z.record(z.string(), z.unknown()).exactOptional().describe('structured data about the error'),
}) satisfies z.ZodType<ErrorBody>;

const session = z.string().exactOptional().describe('the next session token, if it has changed');

const failure = z.strictObject({ ok: z.literal(false), error });

const position = {
  id: z.string(),
  cursor: z.string().exactOptional(),
  partialCursor: z.string().exactOptional(),
};

/** The events that the peer sends to a client. */
const SERVER_EVENTS = {
  change: z
    .union([
      change.extend(position),
      z.strictObject({
        id: z.string(),
        upToDate: z.literal(true),
        cursor: z.string(),
        stale: z
          .literal(true)
          .exactOptional()
          .describe('with the `purpose` of a view: the peer has not caught up'),
      }),
      z.strictObject({ ...position, key: z.string() }).describe('with the `purpose` of a cache'),
      z.strictObject({ id: z.string(), status: z.literal('disconnected') }).describe('with a `purpose`'),
    ])
    .describe(
      'a change reported by a watch; if the watch was started with `since`, it may include a cursor that is valid on any peer',
    ),
  message: z
    .strictObject({ id: z.string(), topic: z.string(), message: z.unknown(), from: peerRef })
    .describe('a message that was published to a topic'),
  gap: z.strictObject({ id: z.string() }).describe('a subscription may have missed messages, and continues'),
  failed: z
    .strictObject({ event: z.string(), id: z.string().exactOptional(), error })
    .describe('an event without an ack has failed, or a watch has ended'),
} satisfies Record<PlainEvent, z.ZodType>;

type PlainEvent = Parameters<WatchListener['emit']>[0];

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

/**
 * Builds the AsyncAPI 3.0 description of the Socket.IO events from the operation definitions. A message
 * payload is the argument list of an event, or the value that its ack receives.
 */
export function buildAsyncApi(url: string, exampleBucket: ExampleBucket): AsyncApi {
  const schemas: Record<string, z.ZodType> = { Failure: failure };
  const messages: Record<string, object> = {};
  const operations: Record<string, object> = {};
  const channel = { $ref: CHANNEL };
  for (const event of OPERATIONS) {
    const { name, summary, access } = event;
    const response = `${name}Response`;
    const hasSession = usesSession(event);
    const options = { ...event.options, ...(hasSession && pickOptions('session')) };
    schemas[response] = z.strictObject({
      ok: z.literal(true),
      ...event.output(shared).shape,
      ...(hasSession && { session }),
    });
    messages[name] = {
      name,
      summary,
      payload: describePayload({ ...event, options }),
      examples: [{ payload: exampleCall(event, exampleBucket) }],
    };
    messages[response] = { name: response, payload: { oneOf: [refTo(response), refTo('Failure')] } };
    const reply = { channel, messages: [{ $ref: `${CHANNEL}/messages/${response}` }] };
    operations[name] = { ...describeAction('receive', name), summary, tags: [{ name: access }], reply };
  }
  for (const [name, schema] of Object.entries(SERVER_EVENTS)) {
    schemas[name] = schema;
    const payload = { type: 'array', items: [refTo(name)], minItems: 1, additionalItems: false };
    messages[name] = { name, payload };
    operations[name] = { ...describeAction('send', name), summary: schema.description };
  }
  const { host, pathname } = new URL(url);
  const basePath = pathname.replace(/\/$/, '');
  return {
    asyncapi: '3.0.0',
    info: {
      title: 'Rumeur',
      version: VERSION,
      description: 'The Socket.IO events of a peer. The peer responds to each event through its ack.',
      license: { name: 'MIT' },
    },
    defaultContentType: 'application/json',
    servers: {
      peer: {
        host,
        pathname: `${basePath}/socket.io`,
        protocol: 'socket.io',
        security: [{ $ref: '#/components/securitySchemes/token' }],
      },
    },
    channels: { peer: { address: '/', description: 'the default namespace', messages } },
    operations,
    components: { schemas: buildComponents(schemas, 'draft-7'), securitySchemes },
  };
}

const describeAction = (action: 'receive' | 'send', name: string): object => ({
  action,
  channel: { $ref: CHANNEL },
  messages: [{ $ref: `${CHANNEL}/messages/${name}` }],
});

/**
 * Describes the valid argument lists of an event. The options object is always optional. For some events, the
 * last argument is also optional.
 */
function describePayload({ args, options }: Signature): object {
  const optionEntries = Object.entries(options).map(
    ([name, option]) => [name, toJsonSchema(option)] as const,
  );
  const optionsSchema = {
    type: 'object',
    properties: Object.fromEntries(optionEntries),
    additionalProperties: false,
  };
  // An optional last argument gives two forms of the call: without it, and with it.
  const lists = args.at(-1)?.optional ? [args.slice(0, -1), args] : [args];
  const tuples = lists.map((list) => ({
    type: 'array',
    items: [...list.map(toJsonSchema), optionsSchema],
    minItems: list.length,
    additionalItems: false,
  }));
  return tuples.length === 1 ? { ...tuples[0] } : { anyOf: tuples };
}
