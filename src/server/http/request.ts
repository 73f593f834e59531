import { Buffer, isUtf8 } from 'node:buffer';
import { RumeurError } from '../../model/base/errors.js';
import { memberText, splitJson } from '../../contract/json-parts.js';
import { MAX_TTL_MS } from '../../contract/limits.js';
import type { OperationSpec } from '../../contract/operation.js';
import { getBucket, type OptionName, type Options } from '../../contract/options.js';
import {
  allowsType,
  type Argument,
  checkOption,
  invalidArgument,
  type Option,
  type OptionSet,
  toJsonSchema,
} from '../../contract/parameters.js';
import { parseConditions } from './etag.js';
import { checkBody } from './request-checks.js';
import type { RouteMatch } from './routes.js';

/** A request, as far as the operations need it. */
export interface RequestParts {
  /** A parameter that is given several times is a list. */
  readonly query: Readonly<Record<string, string | readonly string[]>>;
  readonly headers: Readonly<Record<string, string | readonly string[] | undefined>>;
  readonly body: unknown;
}

export interface HttpCall {
  /** The argument in the path: mostly a key. */
  readonly subject: string | undefined;
  readonly args: readonly unknown[];
  readonly options: Options;
  /**
   * The further versions of an `If-Match` list. Each is tried as `ifVersion` if the write fails with `PRECONDITION_FAILED`.
   */
  readonly otherVersions?: readonly string[];
}

const NO_BODY = 'what it takes are parameters in the address, such as ?ttl=60';

/** Options that go otherwise over HTTP: values are JSON there, and conditions are headers. */
const NOT_IN_QUERY: ReadonlySet<string> = new Set<OptionName>([
  'raw',
  'ifVersion',
  'ttlMs',
  'idempotencyKey',
]);
const queryOptions = new WeakMap<OptionSet, OptionSet>();

export function getQueryOptions({ options }: OperationSpec): OptionSet {
  let known = queryOptions.get(options);
  if (known) return known;
  known = Object.fromEntries(Object.entries(options).filter(([name]) => !NOT_IN_QUERY.has(name)));
  queryOptions.set(options, known);
  return known;
}

/** @throws `ARGUMENT_INVALID`, `VALUE_INVALID`, `KEY_INVALID` */
export function parseRequest(
  found: RouteMatch,
  request: RequestParts,
  keepsSiblings: (bucket: string) => boolean,
): HttpCall {
  const { operation } = found;
  const given = parseQuery(operation, request.query);
  if (operation.access === 'read') return buildCall(found, request, given);
  const { otherVersions, ...condition } = parseConditions(operation, request.headers, () =>
    keepsSiblings(getBucket(given)),
  );
  const call = buildCall(
    found,
    request,
    Object.assign(given, parseIdempotencyKey(operation, request.headers['idempotency-key']), condition),
  );
  return otherVersions ? { ...call, otherVersions } : call;
}

function buildCall({ operation, argument }: RouteMatch, request: RequestParts, options: Options): HttpCall {
  const subject = argument === undefined ? undefined : parsePathArgument(argument, request.query);
  const own = subject === undefined ? [] : [subject];
  const body = getBodyArgument(operation);
  if (Buffer.isBuffer(request.body)) checkBody(request.headers, request.body);
  if (body === undefined) {
    if (readBodyText(request) !== '')
      throw new RumeurError('ARGUMENT_INVALID', 'this takes no body', { hint: NO_BODY });
    return { subject, args: own, options };
  }
  if (body.httpBody === 'value')
    return { subject, args: [...own, readBodyValue(request)], options: { raw: true, ...options } };
  if (body.httpBody === 'changes')
    return { subject, args: [parseChanges(readBodyText(request))], options: { raw: true, ...options } };
  return { subject, args: [...own, readBodyMember(request, body)], options };
}

/** `Idempotency-Key`, in quotes or without. @throws `ARGUMENT_INVALID` where nothing is written */
function parseIdempotencyKey(
  { options }: OperationSpec,
  key: string | readonly string[] | undefined,
): Options {
  if (key === undefined) return {};
  const idempotencyKey = String(key).replace(/^"(.*)"$/, '$1');
  checkOption(options, 'idempotencyKey', idempotencyKey);
  return { idempotencyKey };
}

const createRepeatedError = (name: string): RumeurError =>
  invalidArgument(`the request gives ${name} more than once`, 'give it once');

/** What the argument in the path is called in answers; a peer is not named there. */
export const getPathArgumentName = ({ http }: OperationSpec): string | undefined =>
  /\{(?!peer)(\w+)\}/.exec(http?.path ?? '')?.[1];

/** The argument that is the body of a request, if any: a path takes the first where it has a place for it. */
export const getBodyArgument = ({ args, http }: OperationSpec): Argument | undefined =>
  args[http?.path.includes('{') ? 1 : 0];

/** The name under which an argument may stand in an object too; values and changes are the whole body. */
export const getBodyMemberName = ({ name, httpBody }: Argument): string | undefined =>
  httpBody ? undefined : /\w+(?=\W*$)/.exec(name)?.[0];

/** What no path can carry, such as `..`, goes as a parameter. */
export function parsePathArgument(argument: string, { key }: RequestParts['query']): string {
  if (argument === '' && typeof key === 'string') return key;
  if (key !== undefined) throw createRepeatedError('key');
  return argument.includes('%') ? decodeURIComponent(argument) : argument;
}

export function parseQuery(operation: OperationSpec, query: RequestParts['query']): Options {
  const options: Record<string, unknown> = {};
  for (const name of Object.keys(query)) {
    const text = query[name] ?? '';
    if (name === 'key' && operation.http?.path.includes('{')) continue;
    if (name === 'ttl' && 'ttlMs' in operation.options) {
      options['ttlMs'] = parseTtl(text);
      continue;
    }
    // This `raw` selects the form of the response, and is not an option of the operation.
    const selectsForm = name === 'raw' && operation.http?.sendsEntry === true;
    const known = selectsForm ? operation.options : getQueryOptions(operation);
    const option = Object.hasOwn(known, name) ? known[name] : undefined;
    if (text === '' && option?.destructive)
      throw invalidArgument(
        `parameter ${name} must not be empty`,
        `write ${name}=true to confirm the operation`,
      );
    const value = option ? parseQueryValue(option, text) : text;
    checkOption(known, name, value);
    if (!selectsForm) options[name] = value;
  }
  return options;
}

/** A time to live in seconds, as other stores take it. @throws `ARGUMENT_INVALID` */
function parseTtl(seconds: string | readonly string[]): number {
  const millis = Math.round(1000 * Number(seconds));
  const isSound = /^[\d.]+$/.test(String(seconds)) && millis >= 1 && millis <= MAX_TTL_MS;
  if (isSound) return millis;
  throw new RumeurError('ARGUMENT_INVALID', `ttl is ${JSON.stringify(seconds)}, and not a number of seconds`);
}

/** What a parameter says of this type; what says nothing sensible stays a text, and is refused as one. */
function parseQueryValue(option: Option, text: string | readonly string[]): unknown {
  const schema = toJsonSchema(option);
  if (allowsType(schema, 'boolean'))
    return text === '' || text === 'true' || (text === 'false' ? false : text);
  if (allowsType(schema, 'array'))
    return [text].flat().flatMap((one) => (option.commaSeparated ? one.split(',') : one));
  return allowsType(schema, 'integer') && /^\d{1,15}$/.test(String(text)) ? Number(text) : text;
}

/** The text of a body in UTF-8. */
function readBodyText({ body }: RequestParts): string {
  if (!Buffer.isBuffer(body)) return '';
  if (!isUtf8(body)) throw new RumeurError('VALUE_INVALID', 'the body is not UTF-8');
  return body.toString();
}

/** A value as JSON text, or bytes: of `text/plain` the string, of everything else the body as it stands. */
function readBodyValue(request: RequestParts): string | Uint8Array {
  const type = String(request.headers['content-type'] ?? '');
  if (/^application\/octet-stream\b/i.test(type))
    return (request.body as Uint8Array | undefined) ?? new Uint8Array();
  const text = readBodyText(request);
  return /^text\/plain\b/i.test(type) ? JSON.stringify(text) : text;
}

/** The changes of a batch, with each value as JSON text, so that its digits stay. */
function parseChanges(text: string): unknown {
  const changes: unknown = text === '' ? undefined : JSON.parse(text);
  if (!Array.isArray(changes)) return changes;
  const texts = splitJson(text);
  return changes.map((change: unknown, i) =>
    typeof change === 'object' && change !== null && 'value' in change
      ? { ...change, value: memberText(texts[i] ?? '', 'value') }
      : change,
  );
}

/** An argument in a JSON body: the member of its name, or the whole. `undefined` without a body. */
function readBodyMember(request: RequestParts, argument: Argument): unknown {
  const text = readBodyText(request);
  if (text === '') return undefined;
  const body: unknown = JSON.parse(text);
  if (typeof body !== 'object' || body === null || Array.isArray(body)) return body;
  const name = getBodyMemberName(argument) ?? '';
  return Object.hasOwn(body, name) ? (body as Record<string, unknown>)[name] : body;
}
