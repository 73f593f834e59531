import { Buffer, isUtf8 } from 'node:buffer';
import { invalidArgument, RumeurError } from '../../model/base/errors.ts';
import { splitJson } from '../../model/base/json-text.ts';
import { MAX_LIST, MAX_TTL_MS } from '../../contract/limits.ts';
import type { OperationSpec } from '../../contract/operation.ts';
import { keepValueText } from '../../contract/patch-fields.ts';
import { getBucket, type OptionName, type Options } from '../../contract/shared-options.ts';
import {
  allowsType,
  type Argument,
  checkOption,
  type Option,
  type OptionSet,
  toJsonSchema,
} from '../../contract/parameter-builders.ts';
import { parseWithinHeap } from '../../services/dispatcher.ts';
import { parseConditions } from './etag.ts';
import { checkBody, checkPatchType, parseContentType } from './request-encoding-checks.ts';
import type { RouteMatch } from './route-matching.ts';

/** The parts of an HTTP request that operations use. */
export interface RequestParts {
  /** The query parameters. A parameter that occurs several times has a list of values. */
  readonly query: Readonly<Record<string, string | readonly string[]>>;
  readonly headers: Readonly<Record<string, string | readonly string[] | undefined>>;
  readonly body: unknown;
}

export interface HttpCall {
  /** The argument in the path, usually a key. */
  readonly subject: string | undefined;
  readonly args: readonly unknown[];
  readonly options: Options;
  /**
   * The remaining versions of an `If-Match` list. If the write fails with `PRECONDITION_FAILED`, it is
   * retried with the next version as `ifVersion`.
   */
  readonly otherVersions?: readonly string[];
}

const NO_BODY = 'pass options as query parameters, such as ?ttl=60';

/**
 * Options that are not accepted as query parameters. Over HTTP, they are set through a header, the body
 * format or the `ttl` parameter. Only the library uses `purpose` and `base`, and only the console `skipShards`.
 */
const NOT_IN_QUERY: ReadonlySet<string> = new Set<OptionName | 'base' | 'skipShards'>([
  'raw',
  'ifVersion',
  'ttlMs',
  'idempotencyKey',
  'purpose',
  'base',
  'skipShards',
]);
const queryOptions = new WeakMap<OptionSet, OptionSet>();

export function getQueryOptions({ options }: OperationSpec): OptionSet {
  return queryOptions.getOrInsertComputed(options, () => {
    const inQuery = Object.entries(options).filter(([name]) => !NOT_IN_QUERY.has(name));
    return Object.fromEntries(inQuery);
  });
}

/** @throws `ARGUMENT_INVALID`, `VALUE_INVALID`, `KEY_INVALID` */
export function parseRequest(
  found: RouteMatch,
  request: RequestParts,
  keepsSiblings: (bucket: string) => boolean,
): HttpCall {
  const { operation } = found;
  const { query, headers } = request;
  const options = parseQuery(operation, query);
  if (operation.access === 'read') return buildCall(found, request, options);
  const bucketKeepsSiblings = (): boolean => keepsSiblings(getBucket(options));
  const { otherVersions, ...condition } = parseConditions(operation, headers, bucketKeepsSiblings);
  const idempotency = parseIdempotencyKey(operation, headers['idempotency-key']);
  Object.assign(options, idempotency, condition);
  const call = buildCall(found, request, options);
  return otherVersions ? { ...call, otherVersions } : call;
}

function buildCall({ operation, argument }: RouteMatch, request: RequestParts, options: Options): HttpCall {
  const subject = argument === undefined ? undefined : parsePathArgument(argument, request.query);
  const pathArgs = subject === undefined ? [] : [subject];
  const body = getBodyArgument(operation);
  if (Buffer.isBuffer(request.body)) checkBody(request.headers, request.body);
  if (body === undefined) {
    if (readBodyText(request) !== '') throw invalidArgument('this operation does not accept a body', NO_BODY);
    return { subject, args: [...pathArgs, ...readQueryArguments(operation, request.query)], options };
  }
  if (body.httpBody === 'value') {
    return { subject, args: [...pathArgs, readBodyValue(request)], options: { raw: true, ...options } };
  }
  if (body.httpBody === 'fields') {
    checkPatchType(request.headers);
    // A patch that only removes fields needs no body.
    const fields = readBodyText(request) || '{}';
    return { subject, args: [...pathArgs, fields], options: { raw: true, ...options } };
  }
  if (body.httpBody === 'changes') {
    return { subject, args: [parseChanges(readBodyText(request))], options: { raw: true, ...options } };
  }
  return { subject, args: [...pathArgs, readBodyField(request, body)], options };
}

function readQueryArguments(operation: OperationSpec, query: RequestParts['query']): string[] {
  const name = getQueryArgument(operation)?.name;
  if (name === undefined) return [];
  const text = query[name];
  if (text === undefined) {
    throw invalidArgument(`the parameter ${name} is missing`, `add ?${name}=<${name}> to the URL`);
  }
  if (typeof text !== 'string') throw createRepeatedError(name);
  return [text];
}

/**
 * Parses `Idempotency-Key`, with or without quotes.
 * @throws `ARGUMENT_INVALID` if the operation does not support it
 */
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
  invalidArgument(`the request specifies ${name} more than once`, 'specify it only once');

/** Captures the name in a placeholder such as `{key}`. */
const PLACEHOLDER = /\{(\w+)\}/;
/** Matches the last word of an argument's name, such as `keys` in `[keys]`. */
const LAST_WORD = /\w+(?=\W*$)/;

const hasPathArgument = ({ http }: OperationSpec): boolean => http?.path.includes('{') ?? false;

/** Returns the name of the response field that echoes the path argument. A `peer` argument is not echoed. */
export function getPathArgumentName({ http }: OperationSpec): string | undefined {
  if (!http) return undefined;
  const name = PLACEHOLDER.exec(http.path)?.[1];
  return name === 'peer' ? undefined : name;
}

/**
 * Returns the operation's argument that is sent in the request body, if any. If the URL path contains the
 * first argument, the body contains the second. Otherwise the body contains the first.
 */
export function getBodyArgument(operation: OperationSpec): Argument | undefined {
  if (getQueryArgument(operation)) return undefined;
  return hasPathArgument(operation) ? operation.args[1] : operation.args[0];
}

/** A GET request has no body, so a query parameter contains its second argument. */
export const getQueryArgument = ({ http, args }: OperationSpec): Argument | undefined =>
  http?.method === 'GET' ? args[1] : undefined;

/**
 * Returns the name of the JSON field in which a client may send the argument. Returns `undefined` if the
 * argument must be the whole body, as a value or a list of changes must.
 */
export function getBodyFieldName({ name, httpBody }: Argument): string | undefined {
  if (httpBody) return undefined;
  return LAST_WORD.exec(name)?.[0];
}

/**
 * Decodes the path argument. A key that cannot appear in a path, such as `..`, is read from the query
 * parameter `key` instead.
 */
export function parsePathArgument(argument: string, { key }: RequestParts['query']): string {
  if (argument === '' && typeof key === 'string') return key;
  if (key !== undefined) throw createRepeatedError('key');
  return argument.includes('%') ? decodeURIComponent(argument) : argument;
}

export function parseQuery(operation: OperationSpec, query: RequestParts['query']): Options {
  const options: Record<string, unknown> = {};
  for (const name of Object.keys(query)) {
    const text = query[name] ?? '';
    // `parsePathArgument` reads this parameter.
    if (name === 'key' && hasPathArgument(operation)) continue;
    // `buildCall` reads this one.
    if (name === getQueryArgument(operation)?.name) continue;
    if (name === 'ttl' && 'ttlMs' in operation.options) {
      options['ttlMs'] = text === 'never' ? text : parseTtl(text);
      checkOption(operation.options, 'ttlMs', options['ttlMs']);
      continue;
    }
    // On a route that returns an entry, `raw` selects the response format and is not passed to the operation.
    const selectsForm = name === 'raw' && operation.http?.sendsEntry === true;
    // The query options omit `raw`, so it is validated against all options of the operation.
    const accepted = selectsForm ? operation.options : getQueryOptions(operation);
    const option = Object.hasOwn(accepted, name) ? accepted[name] : undefined;
    if (text === '' && option?.destructive) {
      throw invalidArgument(
        `parameter ${name} must not be empty`,
        `write ${name}=true to confirm the operation`,
      );
    }
    const value = option ? parseQueryValue(option, text) : text;
    checkOption(accepted, name, value);
    if (!selectsForm) options[name] = value;
  }
  return options;
}

/**
 * Converts the `ttl` parameter to milliseconds. The parameter is in seconds, as in other key-value stores.
 * @throws `ARGUMENT_INVALID`
 */
function parseTtl(seconds: string | readonly string[]): number {
  const millis = Math.round(1000 * Number(seconds));
  const isDecimal = /^[\d.]+$/.test(String(seconds));
  const isInRange = millis >= 1 && millis <= MAX_TTL_MS;
  if (isDecimal && isInRange) return millis;
  throw invalidArgument(
    `ttl must be a positive number of seconds that does not exceed the maximum TTL, got ${JSON.stringify(seconds)}`,
  );
}

/**
 * Converts a query parameter to the option's type. Invalid text is returned unchanged, and fails validation
 * later.
 */
function parseQueryValue(option: Option, text: string | readonly string[]): unknown {
  const schema = toJsonSchema(option);
  if (allowsType(schema, 'boolean')) {
    if (text === '' || text === 'true') return true;
    if (text === 'false') return false;
    return text;
  }
  if (allowsType(schema, 'array')) {
    const items = toList(text);
    return option.commaSeparated ? items.flatMap((item) => item.split(',')) : items;
  }
  if (allowsType(schema, 'object') && !allowsType(schema, 'string')) {
    return Object.fromEntries(toList(text).map(splitPair));
  }
  if (allowsType(schema, 'integer') && isIntegerText(String(text))) return Number(text);
  return text;
}

const toList = (text: string | readonly string[]): string[] => [text].flat();

const isIntegerText = (text: string): boolean =>
  /^-?\d{1,16}$/.test(text) && Number.isSafeInteger(Number(text));

/** Splits `name=value` at the first equals sign. A missing value is empty. */
function splitPair(pair: string): [name: string, value: string] {
  const at = pair.indexOf('=');
  if (at < 0) return [pair, ''];
  return [pair.slice(0, at), pair.slice(at + 1)];
}

/** Decodes the body as UTF-8. */
function readBodyText({ body }: RequestParts): string {
  if (!Buffer.isBuffer(body)) return '';
  if (!isUtf8(body)) throw new RumeurError('VALUE_INVALID', 'the body is not UTF-8');
  return body.toString();
}

/** Returns the body as bytes or as JSON text. A `text/plain` body becomes a JSON string. */
function readBodyValue(request: RequestParts): string | Uint8Array {
  const type = parseContentType(request.headers)?.essence;
  if (type === 'application/octet-stream') {
    return (request.body as Uint8Array | undefined) ?? new Uint8Array();
  }
  const text = readBodyText(request);
  return type === 'text/plain' ? JSON.stringify(text) : text;
}

/** Parses the changes of a batch. Each value stays JSON text, so that numbers keep their precision. */
function parseChanges(text: string): unknown {
  const changes = text === '' ? undefined : parseWithinHeap(text);
  // The operation rejects these.
  if (!Array.isArray(changes) || changes.length > MAX_LIST) return changes;
  const texts = splitJson(text);
  return changes.map((change: unknown, i) => keepValueText(change, texts[i] ?? ''));
}

/**
 * Reads an argument from a JSON body. It uses the field with the argument's name if there is one, and
 * otherwise the whole body. Returns `undefined` if the body is empty.
 */
function readBodyField(request: RequestParts, argument: Argument): unknown {
  const text = readBodyText(request);
  if (text === '') return undefined;
  const body = parseWithinHeap(text);
  if (typeof body !== 'object' || body === null || Array.isArray(body)) return body;
  const name = getBodyFieldName(argument) ?? '';
  return Object.hasOwn(body, name) ? (body as Record<string, unknown>)[name] : body;
}
