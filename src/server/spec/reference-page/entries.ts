import { buildAsyncApi } from '../asyncapi.ts';
import { OPERATIONS } from '../../../services/dispatcher.ts';
import { type ExampleBucket, exampleCall } from '../examples.ts';
import { formatUsage, type Signature } from '../../../contract/operation.ts';
import { type DescribedRequest, buildOpenApi } from '../openapi.ts';
import type { Components } from '../components.ts';
import type { JsonSchema } from '../../../contract/parameter-builders.ts';
import { HTTP_STATUS } from '../../../model/base/http-status.ts';

/** One way to call an operation. */
export interface CallForm {
  readonly name: 'HTTP' | 'event';
  readonly form: string;
  /** The shape of the response. For an event, it is the shape of `value`. */
  readonly response: string;
  readonly example: string;
}

/** An argument, option or parameter of a call. */
export interface Detail {
  readonly name: string;
  readonly text: string;
  /** Set if the detail applies to only one transport. */
  readonly transport?: CallForm['name'];
}

/** The documentation of one operation or route. */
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

/**
 * Builds the entries from the API descriptions: first the operations, then the routes that exist only over
 * HTTP.
 */
export function buildEntries(url: string, exampleBucket: ExampleBucket): DocsEntry[] {
  const api = buildOpenApi(url, exampleBucket);
  const requests: DocumentedRequest[] = [];
  for (const [path, methods] of Object.entries(api.paths)) {
    for (const [method, request] of Object.entries(methods)) {
      requests.push({ ...request, path, method: method.toUpperCase() });
    }
  }
  const toHttpForm = (request: DocumentedRequest): CallForm => {
    const [defaultContent] = Object.values(request.responses[HTTP_STATUS.ok].content);
    return {
      name: 'HTTP',
      form: `${request.method} ${request.path}`,
      response: formatShape(defaultContent?.schema ?? {}, api.components.schemas),
      example: formatCurl(request, url),
    };
  };
  const { schemas } = buildAsyncApi(url, exampleBucket).components;
  const events = OPERATIONS.map((event): DocsEntry => {
    const { name, summary, access: tag } = event;
    const request = requests.find(({ operationId }) => operationId === name);
    const ackSchema = schemas[`${name}Response`] as { properties: { value: object } };
    const args = [name, ...exampleCall(event, exampleBucket)];
    const call = args.map((argument) => JSON.stringify(argument)).join(', ');
    const example = `await socket.emitWithAck(${call})`;
    const eventForm: CallForm = {
      name: 'event',
      form: formatEvent(event),
      response: formatShape(ackSchema.properties.value, schemas),
      example,
    };
    return {
      name,
      summary,
      note: request?.description ?? '',
      tag,
      forms: request ? [toHttpForm(request), eventForm] : [eventForm],
      details: listDetails(event, request),
    };
  });
  const eventNames = new Set(events.map(({ name }) => name));
  const httpOnly = requests.filter(({ operationId }) => !eventNames.has(operationId));
  const routes = httpOnly.map((request): DocsEntry => {
    const { operationId: name, summary, tags, parameters } = request;
    const details = parameters.map((item) => ({ name: item.name, text: item.description }));
    return { name, summary, note: '', tag: tags[0] ?? '', forms: [toHttpForm(request)], details };
  });
  return [...events, ...routes];
}

/** Formats an event with all of its options: `get(key, { bucket, raw })`. */
function formatEvent(event: Signature): string {
  const names = Object.keys(event.options);
  if (names.length === 0) return formatUsage(event, []);
  return formatUsage(event, [`{ ${names.join(', ')} }`]);
}

function listDetails(event: Signature, request: DocumentedRequest | undefined): Detail[] {
  const args = event.args.map(({ name, description }) => ({ name, text: description }));
  const options = Object.entries(event.options).map(([name, { description }]): Detail => ({
    name,
    text: description,
  }));
  if (!request) return [...args, ...options];
  const argumentNames = new Set(args.map(({ name }) => name));
  const parameters: Detail[] = request.parameters
    .filter(({ name }) => !argumentNames.has(name))
    .map(({ name, description }) => ({ name, text: description }));
  // Compare the descriptions, because an option may have another name over HTTP, such as `Idempotency-Key`.
  const isListed = ({ text }: Detail, list: readonly Detail[]): boolean =>
    list.some((item) => item.text === text);
  const details: Detail[] = [...args];
  for (const option of options) {
    if (isListed(option, parameters)) details.push(option);
    else details.push({ ...option, transport: 'event' });
  }
  for (const parameter of parameters) {
    if (!isListed(parameter, options)) details.push({ ...parameter, transport: 'HTTP' });
  }
  return details;
}

/** Formats a request as a curl command, using the examples in its description. */
function formatCurl({ method, path, parameters, requestBody }: DocumentedRequest, url: string): string {
  const query = new URLSearchParams();
  let filledPath = path;
  for (const { name, in: where, example } of parameters) {
    if (example === undefined) continue;
    const text = (example as string | readonly string[]).toString();
    if (where === 'path') filledPath = filledPath.replace(`{${name}}`, encodeURI(text));
    else query.set(name, text);
  }
  const body = requestBody?.content['application/json']?.example;
  const words = ['curl'];
  if (method !== 'GET') words.push('-X', method);
  if (query.size === 0) words.push(url + filledPath);
  else words.push(quote(`${url}${filledPath}?${query.toString()}`));
  if (body !== undefined) words.push('-d', quote(JSON.stringify(body)));
  return words.join(' ');
}

/** Quotes a word for a POSIX shell. */
function quote(text: string): string {
  const escaped = text.replaceAll("'", "'\\''");
  return `'${escaped}'`;
}

/** The maximum number of fields shown in the summary of an object. */
const MAX_FIELDS = 8;
/** For an object with at most this many fields, the summary also shows the shape of each field. */
const MAX_EXPANDED_FIELDS = 3;

/** Summarizes the shape of a value: `[{ key, value, version, timestamp, expiresAt? }]`. */
function formatShape(schema: JsonSchema, components: Components): string {
  const { $ref, type, anyOf, items, properties, required = [], additionalProperties } = schema;
  const format = (inner: JsonSchema): string => formatShape(inner, components);
  if ($ref !== undefined) {
    const componentName = $ref.slice($ref.lastIndexOf('/') + 1);
    return format(components[componentName] ?? {});
  }
  if (anyOf) return anyOf.map(format).join(' or ');
  if (items) return `[${format(items)}]`;
  if (additionalProperties && !properties) return `{ name: ${format(additionalProperties)} }`;
  if (!properties) return type === undefined ? 'any JSON' : [type].flat().join(' or ');
  const fields = Object.entries(properties);
  const shown = fields.slice(0, MAX_FIELDS).map(([name, inner]) => {
    const word = required.includes(name) ? name : `${name}?`;
    const shape = fields.length <= MAX_EXPANDED_FIELDS ? format(inner) : '';
    const isStructured = shape.startsWith('[') || shape.startsWith('{');
    return isStructured ? `${word}: ${shape}` : word;
  });
  if (fields.length > MAX_FIELDS) shown.push('...');
  return `{ ${shown.join(', ')} }`;
}
