import { asyncApi } from '../asyncapi.js';
import { OPERATIONS } from '../../../services/dispatcher.js';
import { type BucketOf, exampleCall } from '../examples.js';
import { formatUsage, type Signature } from '../../../contract/operation.js';
import { type DescribedRequest, openApi } from '../openapi.js';
import { shapeOf } from './shape.js';

/** One way to ask for something. */
export interface Door {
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
  readonly door?: Door['name'];
}

/** Something that a peer does, as its docs tell of it. */
export interface Entry {
  readonly name: string;
  readonly about: string;
  readonly note: string;
  readonly tag: string;
  readonly doors: readonly Door[];
  readonly details: readonly Detail[];
}

interface Request extends DescribedRequest {
  readonly method: string;
  readonly path: string;
}

/** All that a peer does, made of its own descriptions: first what is an event, then what is there over HTTP alone. */
export function entriesOf(url: string, bucketOf: BucketOf): Entry[] {
  const api = openApi(url, bucketOf);
  const requests = Object.entries(api.paths).flatMap(([path, methods]): Request[] =>
    Object.entries(methods).map(([method, about]) => ({ ...about, path, method: method.toUpperCase() })),
  );
  const http = (request: Request): Door => ({
    name: 'HTTP',
    form: `${request.method} ${request.path}`,
    answer: shapeOf(Object.values(request.responses[200].content)[0]?.schema ?? {}, api.components.schemas),
    example: curlOf(request, url),
  });
  const { schemas } = asyncApi(url, bucketOf).components;
  const events = OPERATIONS.map((event): Entry => {
    const { name, summary: about, access: tag } = event;
    const request = requests.find(({ operationId }) => operationId === name);
    const answer = (schemas[`${name}Answer`] as { properties: { value: object } }).properties.value;
    const call = [name, ...exampleCall(event, bucketOf)].map((one) => JSON.stringify(one)).join(', ');
    const example = `await socket.emitWithAck(${call})`;
    const door: Door = { name: 'event', form: formOf(event), answer: shapeOf(answer, schemas), example };
    return {
      name,
      about,
      note: request?.description ?? '',
      tag,
      doors: [...(request ? [http(request)] : []), door],
      details: detailsOf(event, request),
    };
  });
  const others = requests.filter(({ operationId }) => !events.some(({ name }) => name === operationId));
  return [
    ...events,
    ...others.map((request): Entry => {
      const { operationId: name, summary: about, tags, parameters } = request;
      const details = parameters.map((one) => ({ name: one.name, text: one.description }));
      return { name, about, note: '', tag: tags[0] ?? '', doors: [http(request)], details };
    }),
  ];
}

/** How an event is written, with all of its options: `get(key, { bucket, raw })`. */
function formOf(event: Signature): string {
  const names = Object.keys(event.options);
  return formatUsage(event, names.length > 0 ? [`{ ${names.join(', ')} }`] : []);
}

function detailsOf(event: Signature, request: Request | undefined): Detail[] {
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
    ...options.map((one): Detail => (isIn(parameters, one) ? one : { ...one, door: 'event' })),
    ...parameters.filter((one) => !isIn(options, one)).map((one): Detail => ({ ...one, door: 'HTTP' })),
  ];
}

/** A request as it is written in a shell, with the examples of its description. */
function curlOf({ method, path, parameters, requestBody }: Request, url: string): string {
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
