import { buildAsyncApi } from '../asyncapi.js';
import { OPERATIONS } from '../../../services/dispatcher.js';
import { type ExampleBucket, exampleCall } from '../examples.js';
import { formatUsage, type Signature } from '../../../contract/operation.js';
import { type DescribedRequest, buildOpenApi } from '../openapi.js';
import type { Components } from '../components.js';

/** One way to ask for something. */
export interface CallForm {
  readonly name: 'HTTP' | 'event';
  readonly form: string;
  /** The shape of what is answered; of events that of `value`. */
  readonly answer: string;
  readonly example: string;
}

/** Something to know for a call: an argument, an option, a parameter. */
export interface Detail {
  readonly name: string;
  readonly text: string;
  /** Where it is so, if not at every door. */
  readonly transport?: CallForm['name'];
}

/** Something that a peer does, as its docs tell of it. */
export interface DocsEntry {
  readonly name: string;
  readonly summary: string;
  readonly note: string;
  readonly tag: string;
  readonly forms: readonly CallForm[];
  readonly details: readonly Detail[];
}

interface DocumentedRequest extends DescribedRequest {
  readonly method: string;
  readonly path: string;
}

/** All that a peer does, made of its own descriptions: first what is an event, then what is there over HTTP alone. */
export function buildEntries(url: string, exampleBucket: ExampleBucket): DocsEntry[] {
  const api = buildOpenApi(url, exampleBucket);
  const requests = Object.entries(api.paths).flatMap(([path, methods]): DocumentedRequest[] =>
    Object.entries(methods).map(([method, summary]) => ({ ...summary, path, method: method.toUpperCase() })),
  );
  const http = (request: DocumentedRequest): CallForm => ({
    name: 'HTTP',
    form: `${request.method} ${request.path}`,
    answer: formatShape(
      Object.values(request.responses[200].content)[0]?.schema ?? {},
      api.components.schemas,
    ),
    example: formatCurl(request, url),
  });
  const { schemas } = buildAsyncApi(url, exampleBucket).components;
  const events = OPERATIONS.map((event): DocsEntry => {
    const { name, summary, access: tag } = event;
    const request = requests.find(({ operationId }) => operationId === name);
    const answer = (schemas[`${name}Answer`] as { properties: { value: object } }).properties.value;
    const call = [name, ...exampleCall(event, exampleBucket)].map((one) => JSON.stringify(one)).join(', ');
    const example = `await socket.emitWithAck(${call})`;
    const transport: CallForm = {
      name: 'event',
      form: formatEvent(event),
      answer: formatShape(answer, schemas),
      example,
    };
    return {
      name,
      summary,
      note: request?.description ?? '',
      tag,
      forms: [...(request ? [http(request)] : []), transport],
      details: listDetails(event, request),
    };
  });
  const others = requests.filter(({ operationId }) => !events.some(({ name }) => name === operationId));
  return [
    ...events,
    ...others.map((request): DocsEntry => {
      const { operationId: name, summary, tags, parameters } = request;
      const details = parameters.map((one) => ({ name: one.name, text: one.description }));
      return { name, summary, note: '', tag: tags[0] ?? '', forms: [http(request)], details };
    }),
  ];
}

/** How an event is written, with all of its options: `get(key, { bucket, raw })`. */
function formatEvent(event: Signature): string {
  const names = Object.keys(event.options);
  return formatUsage(event, names.length > 0 ? [`{ ${names.join(', ')} }`] : []);
}

function listDetails(event: Signature, request: DocumentedRequest | undefined): Detail[] {
  const args = event.args.map(({ name, description }) => ({ name, text: description }));
  const options = Object.entries(event.options).map(([name, { description }]): Detail => ({
    name,
    text: description,
  }));
  if (!request) return [...args, ...options];
  const parameters: Detail[] = request.parameters
    .filter(({ name }) => !args.some((one) => one.name === name))
    .map(({ name, description }) => ({ name, text: description }));
  const isIn = (others: readonly Detail[], { text }: Detail): boolean =>
    others.some((one) => one.text === text);
  return [
    ...args,
    ...options.map((one): Detail => (isIn(parameters, one) ? one : { ...one, transport: 'event' })),
    ...parameters.filter((one) => !isIn(options, one)).map((one): Detail => ({ ...one, transport: 'HTTP' })),
  ];
}

/** A request as it is written in a shell, with the examples of its description. */
function formatCurl({ method, path, parameters, requestBody }: DocumentedRequest, url: string): string {
  const query = new URLSearchParams();
  let place = path;
  for (const { name, in: where, example } of parameters) {
    if (example === undefined) continue;
    const text = (example as string | readonly string[]).toString();
    if (where === 'path') place = place.replace(`{${name}}`, encodeURI(text));
    else query.set(name, text);
  }
  const body = requestBody?.content['application/json']?.example;
  return [
    'curl',
    ...(method === 'GET' ? [] : ['-X', method]),
    query.size === 0 ? url + place : quote(`${url}${place}?${query.toString()}`),
    ...(body === undefined ? [] : ['-d', quote(JSON.stringify(body))]),
  ].join(' ');
}

const quote = (text: string): string => `'${text.replaceAll("'", `'\\''`)}'`;

/** JSON Schema, as far as the shape of a value is in it. */
interface ShapeSchema {
  readonly $ref?: string;
  readonly type?: string | readonly string[];
  readonly anyOf?: readonly ShapeSchema[];
  readonly items?: ShapeSchema;
  readonly properties?: Readonly<Record<string, ShapeSchema>>;
  readonly required?: readonly string[];
  readonly additionalProperties?: ShapeSchema | false;
}

/** Members that are named; of a larger object the first ones. */
const MAX_MEMBERS = 8;
/** An object of so few members shows what is in them. */
const MAX_EXPANDED_MEMBERS = 3;

/** The shape of a value in a few words: `[{ key, value, version, timestamp, expiresAt? }]`. */
export function formatShape(schema: ShapeSchema, components: Components): string {
  const { $ref, type, anyOf, items, properties, required = [], additionalProperties } = schema;
  const of = (inner: ShapeSchema): string => formatShape(inner, components);
  if ($ref !== undefined) return of(components[$ref.split('/').at(-1) ?? ''] ?? {});
  if (anyOf) return anyOf.map(of).join(' or ');
  if (items) return `[${of(items)}]`;
  if (additionalProperties && !properties) return `{ name: ${of(additionalProperties)} }`;
  if (!properties) return type === undefined ? 'any JSON' : [type].flat().join(' or ');
  const members = Object.entries(properties);
  const shown = members.slice(0, MAX_MEMBERS).map(([name, inner]) => {
    const word = required.includes(name) ? name : `${name}?`;
    const shape = members.length <= MAX_EXPANDED_MEMBERS ? of(inner) : '';
    return /^[[{]/.test(shape) ? `${word}: ${shape}` : word;
  });
  return `{ ${[...shown, ...(members.length > MAX_MEMBERS ? ['...'] : [])].join(', ')} }`;
}
