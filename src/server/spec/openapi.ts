import * as z from 'zod';
import { VERSION } from '../../model/base/package-version.ts';
import * as shared from '../../contract/schemas/index.ts';
import { type Components, buildComponents, refTo, securitySchemes } from './components.ts';
import { type ExampleBucket, exampleOptions } from './examples.ts';
import { usesSession, type OperationSpec, type StreamRoute } from '../../contract/operation.ts';
import { OPTIONS } from '../../contract/shared-options.ts';
import { type JsonSchema, toJsonSchema } from '../../contract/parameter-builders.ts';
import { type Operation, OPERATIONS } from '../../services/dispatcher.ts';
import {
  getBodyArgument,
  getBodyFieldName,
  getQueryArgument,
  getQueryOptions,
  getPathArgumentName,
} from '../http/request.ts';
import { NDJSON } from '../http/streaming.ts';
import type { HttpError } from '../http/errors.ts';

const { change, code, valueFields, nodeRole, role, row } = shared;

/** The monitoring routes, which are not operations. */
const PROBES = {
  '/livez': 'returns 503 if the peer needs a restart',
  '/readyz': 'returns 503 if the peer is not ready for requests; with ?writes, also if writes would fail',
  '/metrics': 'returns the metrics in the Prometheus text format',
};

interface OpenApiParameter {
  readonly name: string;
  readonly in: 'path' | 'query' | 'header';
  readonly description: string;
  readonly schema: JsonSchema;
  readonly required?: true;
  readonly example?: unknown;
}

export interface DescribedRequest {
  readonly operationId: string;
  readonly summary: string;
  readonly description?: string;
  readonly tags: readonly string[];
  readonly parameters: readonly OpenApiParameter[];
  readonly requestBody?: { readonly required: boolean; readonly content: Content };
  readonly responses: {
    readonly 200: OpenApiResponse;
    readonly 202?: OpenApiResponse;
    readonly default: OpenApiResponse;
  };
}

/** The schema and example of a body, keyed by media type. */
type Content = Readonly<Record<string, { readonly schema: object; readonly example?: unknown }>>;
interface OpenApiResponse {
  readonly description: string;
  readonly headers?: object;
  readonly content: Content;
}

export interface OpenApi {
  readonly openapi: '3.1.0';
  readonly info: object;
  readonly servers: readonly object[];
  /** The request descriptions, keyed by path and then by lowercase HTTP method. */
  readonly paths: Readonly<Record<string, Readonly<Record<string, DescribedRequest>>>>;
  readonly security: readonly object[];
  readonly components: { readonly schemas: Components; readonly securitySchemes: object };
}

/** Builds the OpenAPI 3.1 description from the operation definitions. */
export function buildOpenApi(url: string, exampleBucket: ExampleBucket): OpenApi {
  const paths: Record<string, Record<string, DescribedRequest>> = {};
  const schemas: Record<string, z.ZodType> = { Error: errorSchema, FeedLine: feedLine };
  for (const operation of OPERATIONS) {
    const { httpStream } = operation;
    if (httpStream) paths[httpStream.path] = { get: describeStream(operation, httpStream, exampleBucket) };
    if (!operation.http) continue;
    const { method, path } = operation.http;
    schemas[getResponseName(operation)] = buildResponseSchema(operation);
    paths[path] ??= {};
    paths[path][method.toLowerCase()] = describe(operation, exampleBucket);
  }
  const info = {
    title: 'Rumeur',
    version: VERSION,
    description:
      'A peer-to-peer gossip database: every peer accepts reads and writes, and all peers converge to the same data.',
    license: { name: 'MIT', identifier: 'MIT' },
  };
  for (const [path, summary] of Object.entries(PROBES)) {
    const responses = {
      200: { description: 'ok', content: TEXT },
      default: { description: 'not ok', content: TEXT },
    };
    paths[path] = {
      get: { operationId: path.slice(1), summary, tags: ['monitor'], parameters: [], responses },
    };
  }
  const components = { schemas: buildComponents(schemas, 'draft-2020-12'), securitySchemes };
  // The empty object makes the token optional. Public routes need no token, and neither do peers that have
  // security turned off.
  const security = [{ token: [] }, {}];
  return { openapi: '3.1.0', info, servers: [{ url }], paths, security, components };
}

const json = (schema: object): Content => ({ 'application/json': { schema } });
const TEXT = { 'text/plain': { schema: { type: 'string' } } };
/** The media types of a value that is sent without its JSON envelope, as text or bytes. */
const BARE = { ...TEXT, 'application/octet-stream': { schema: { type: 'string', format: 'binary' } } };
const ERROR_RESPONSE = { description: 'an error with a stable code', content: json(refTo('Error')) };

const QUORUM_RESPONSE = {
  description:
    'the write is applied, but fewer peers than `acks` have it on disk; `details` lists the peers that have it',
  content: json(refTo('Error')),
};

function describe(operation: Operation, exampleBucket: ExampleBucket): DescribedRequest {
  const { name, summary, access, policies } = operation;
  const notes: string[] = [];
  if (policies) {
    const quoted = policies.map((policy) => `\`${policy}\``);
    notes.push(`In buckets with the policy ${quoted.join(' or ')}.`);
  }
  if (operation.ndjsonVariant) notes.push(`With \`accept: ${NDJSON}\`, streams all rows, one per line.`);
  return {
    operationId: name,
    summary,
    ...(notes.length > 0 && { description: notes.join(' ') }),
    tags: [access],
    parameters: describeParameters(operation, exampleBucket),
    ...describeBody(operation),
    responses: describeResponses(operation),
  };
}

function describeParameters(operation: Operation, exampleBucket: ExampleBucket): OpenApiParameter[] {
  const { options, http } = operation;
  const parameters = describeAddress(operation, http?.path ?? '', exampleBucket);
  if ('ttlMs' in options) parameters.push(TTL);
  if (http?.sendsEntry) parameters.push(RAW);
  if ('ifVersion' in options) parameters.push(IF_MATCH, IF_NONE_MATCH);
  if ('idempotencyKey' in options) parameters.push(IDEMPOTENCY_KEY);
  return [...parameters, ...describeSession(operation)];
}

function describeResponses(operation: Operation): DescribedRequest['responses'] {
  const schema = refTo(getResponseName(operation));
  const success = {
    description: 'success',
    ...(usesSession(operation) && { headers: SESSION_HEADERS }),
    // List only the default media type, so that generated clients do not have to handle several types.
    content: json(schema),
  };
  const waitsForQuorum = 'acks' in operation.options && 'timeoutMs' in operation.options;
  if (waitsForQuorum) return { 200: success, 202: QUORUM_RESPONSE, default: ERROR_RESPONSE };
  return { 200: success, default: ERROR_RESPONSE };
}

/** Returns the parameters in the path and in the query. */
function describeAddress(
  operation: OperationSpec,
  path: string,
  exampleBucket: ExampleBucket,
): OpenApiParameter[] {
  const examples = exampleOptions(operation, exampleBucket);
  const query = Object.entries(getQueryOptions(operation)).map(([name, option]): OpenApiParameter => {
    const { description = '', ...schema } = toJsonSchema(option);
    const example = examples[name];
    return { name, in: 'query', description, schema, ...(example !== undefined && { example }) };
  });
  const [argument] = operation.args;
  if (!argument || !path.includes('{')) return query;
  const { name, description, example } = argument;
  const { maxLength } = toJsonSchema(argument);
  const schema = { type: 'string', ...(maxLength !== undefined && { maxLength }) };
  const keyDescription = 'a key that a path cannot carry, such as `..`; the path must then end with `/key/`';
  const parameters: OpenApiParameter[] = [{ name, in: 'path', required: true, description, schema, example }];
  if (name === 'key') parameters.push({ name, in: 'query', description: keyDescription, schema });
  return [...parameters, ...describeQueryArgument(operation), ...query];
}

function describeQueryArgument(operation: OperationSpec): OpenApiParameter[] {
  const argument = getQueryArgument(operation);
  if (!argument) return [];
  const { name, description, example } = argument;
  return [{ name, in: 'query', required: true, description, schema: toJsonSchema(argument), example }];
}

/** Describes the request body, if the operation has one. */
function describeBody(operation: Operation): Pick<DescribedRequest, 'requestBody'> {
  const argument = getBodyArgument(operation);
  if (argument === undefined) return {};
  let schema: object = toJsonSchema(argument);
  const field = getBodyFieldName(argument);
  if (field !== undefined) {
    const wrapped = { type: 'object', properties: { [field]: schema }, required: [field] };
    schema = { anyOf: [schema, wrapped] };
  }
  const content = { 'application/json': { schema, example: argument.example } };
  if (argument.httpBody === 'value') Object.assign(content, BARE);
  return { requestBody: { required: argument.optional !== true, content } };
}

const leaderId = z.string().exactOptional().describe('the name of the leader, or `Unknown`');

const errorSchema = z.strictObject({
  error: z.string(),
  code,
  hint: z.string().exactOptional(),
  retryable: z.literal(true).exactOptional(),
  details: z.record(z.string(), z.unknown()).exactOptional(),
  key: z.string().exactOptional(),
  nodeRole,
  currentRole: role.exactOptional(),
  term: z.int().exactOptional(),
  leaderId,
  leaderUrl: z.string().nullable().exactOptional(),
}) satisfies z.ZodType<HttpError>;

const getResponseName = ({ name }: Operation): string => `${name}Response`;

/** Builds the schema of an operation's response, as `sendResult` sends it. */
function buildResponseSchema(operation: Operation): z.ZodType {
  const { http } = operation;
  if (http?.output) return http.output(shared);
  const { value, ...page } = operation.output(shared).shape;
  const argumentName = getPathArgumentName(operation);
  const subject = argumentName === undefined ? {} : { [argumentName]: z.string() };
  const list = http?.list;
  if (list !== undefined) return z.strictObject({ ...subject, [list]: value, ...page });
  if (http?.method === 'GET') return value;
  const fields: Record<string, z.core.$ZodType> = {};
  if (value instanceof z.ZodObject) Object.assign(fields, value.shape);
  // A missing key results in a 404 response, so a successful response always has a version and a timestamp.
  if ('found' in fields) {
    Object.assign(fields, { version: row.shape.version, timestamp: row.shape.timestamp });
  }
  delete fields['found'];
  if (argumentName === 'key') fields['leaderId'] = leaderId;
  const schema = z.strictObject({ success: z.literal(true), ...subject, ...fields });
  return http?.echoesValue ? schema.extend(valueFields) : schema;
}

const cursor = z.string().exactOptional().describe('the position from which to resume, on any peer');
/** One line of the change feed. */
const feedLine = z.union([
  change.extend({ cursor, partialCursor: cursor.describe('replaces `cursor` inside an atomic batch') }),
  z.strictObject({ upToDate: z.literal(true), cursor }),
  errorSchema,
]);

const STREAM_RESPONSES: Readonly<Record<StreamRoute['items'], OpenApiResponse>> = {
  changes: {
    description: 'one change per line, or per event',
    content: { [NDJSON]: { schema: refTo('FeedLine') }, 'text/event-stream': TEXT['text/plain'] },
  },
  messages: {
    description: 'one message per line, or per event',
    content: { [NDJSON]: TEXT['text/plain'], 'text/event-stream': TEXT['text/plain'] },
  },
};

const describeStream = (
  operation: OperationSpec,
  { operationId, summary, path, items }: StreamRoute,
  exampleBucket: ExampleBucket,
): DescribedRequest => ({
  operationId,
  summary,
  tags: [operation.access],
  parameters: [...describeAddress(operation, path, exampleBucket), ...describeSession(operation)],
  responses: { 200: STREAM_RESPONSES[items], default: ERROR_RESPONSE },
});

const RAW: OpenApiParameter = {
  name: 'raw',
  in: 'query',
  description: 'returns only the value: a string as plain text, anything else as JSON',
  schema: { type: 'boolean' },
};

const TTL: OpenApiParameter = {
  name: 'ttl',
  in: 'query',
  description:
    'the TTL in seconds of a value, lock, invitation or token, or the default of a bucket. A value without it gets that default, and does not expire with `never`',
  schema: { anyOf: [{ type: 'number' }, { enum: ['never'] }] },
};

const IDEMPOTENCY_KEY: OpenApiParameter = {
  name: 'Idempotency-Key',
  in: 'header',
  description: OPTIONS.idempotencyKey.description,
  schema: { type: 'string', maxLength: toJsonSchema(OPTIONS.idempotencyKey).maxLength ?? 0 },
};

const SESSION = { description: OPTIONS.session.description, schema: { type: 'string' } } as const;
const SESSION_HEADERS = { 'Rumeur-Session': { ...SESSION, description: 'the token for the next request' } };

const describeSession = (operation: OperationSpec): OpenApiParameter[] =>
  usesSession(operation) ? [{ name: 'Rumeur-Session', in: 'header', ...SESSION }] : [];

const IF_MATCH: OpenApiParameter = {
  name: 'If-Match',
  in: 'header',
  description:
    'writes only if the value still has this ETag (its version in quotes); `*` requires that the key exists',
  schema: { type: 'string' },
};

const IF_NONE_MATCH: OpenApiParameter = {
  name: 'If-None-Match',
  in: 'header',
  description: '`*` writes only if the key does not exist',
  schema: { type: 'string' },
};
