import { Buffer, isUtf8 } from 'node:buffer';
import { RumeurError } from '../../model/base/errors.js';
import { isDot } from '../../contract/arguments.js';
import { memberText, partsOf } from '../../contract/json-parts.js';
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
import { parseEtags } from './etag.js';
import { checkBody } from './request-checks.js';
import type { Found } from './routes.js';

/** A request, as far as the operations need it. */
export interface Asked {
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

type Condition = Options & Pick<HttpCall, 'otherVersions'>;

const NO_BODY = 'what it takes are parameters in the address, such as ?ttl=60';

/** Options that go otherwise over HTTP: values are JSON there, and conditions are headers. */
const NOT_IN_QUERY: ReadonlySet<string> = new Set<OptionName>([
  'raw',
  'ifVersion',
  'ttlMs',
  'idempotencyKey',
]);
const queryOptions = new WeakMap<OptionSet, OptionSet>();

export function queryOptionsOf({ options }: OperationSpec): OptionSet {
  let known = queryOptions.get(options);
  if (known) return known;
  known = Object.fromEntries(Object.entries(options).filter(([name]) => !NOT_IN_QUERY.has(name)));
  queryOptions.set(options, known);
  return known;
}

/** @throws `ARGUMENT_INVALID`, `VALUE_INVALID`, `KEY_INVALID` */
export function callOf(found: Found, asked: Asked, keepsSiblings: (bucket: string) => boolean): HttpCall {
  const { operation } = found;
  const given = optionsOf(operation, asked.query);
  if (operation.access === 'read') return buildCall(found, asked, given);
  const { otherVersions, ...condition } = conditionsOf(operation, asked.headers, () =>
    keepsSiblings(getBucket(given)),
  );
  const call = buildCall(
    found,
    asked,
    Object.assign(given, parseIdempotencyKey(operation, asked.headers['idempotency-key']), condition),
  );
  return otherVersions ? { ...call, otherVersions } : call;
}

function buildCall({ operation, argument }: Found, asked: Asked, options: Options): HttpCall {
  const subject = argument === undefined ? undefined : subjectOf(argument, asked.query);
  const own = subject === undefined ? [] : [subject];
  const body = bodyArgumentOf(operation);
  if (Buffer.isBuffer(asked.body)) checkBody(asked.headers, asked.body);
  if (body === undefined) {
    if (textOf(asked) !== '')
      throw new RumeurError('ARGUMENT_INVALID', 'this takes no body', { hint: NO_BODY });
    return { subject, args: own, options };
  }
  if (body.httpBody === 'value')
    return { subject, args: [...own, valueOfBody(asked)], options: { raw: true, ...options } };
  if (body.httpBody === 'changes')
    return { subject, args: [changesIn(textOf(asked))], options: { raw: true, ...options } };
  return { subject, args: [...own, memberOf(asked, body)], options };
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
export const subjectNameOf = ({ http }: OperationSpec): string | undefined =>
  /\{(?!peer)(\w+)\}/.exec(http?.path ?? '')?.[1];

/** The argument that is the body of a request, if any: a path takes the first where it has a place for it. */
export const bodyArgumentOf = ({ args, http }: OperationSpec): Argument | undefined =>
  args[http?.path.includes('{') ? 1 : 0];

/** The name under which an argument may stand in an object too; values and changes are the whole body. */
export const memberNameOf = ({ name, httpBody }: Argument): string | undefined =>
  httpBody ? undefined : /\w+(?=\W*$)/.exec(name)?.[0];

/** What no path can carry, such as `..`, goes as a parameter. */
export function subjectOf(argument: string, { key }: Asked['query']): string {
  if (argument === '' && typeof key === 'string') return key;
  if (key !== undefined) throw createRepeatedError('key');
  return argument.includes('%') ? decodeURIComponent(argument) : argument;
}

export function optionsOf(operation: OperationSpec, query: Asked['query']): Options {
  const options: Record<string, unknown> = {};
  for (const name of Object.keys(query)) {
    const text = query[name] ?? '';
    if (name === 'key' && operation.http?.path.includes('{')) continue;
    if (name === 'ttl' && 'ttlMs' in operation.options) {
      options['ttlMs'] = millisOf(text);
      continue;
    }
    // This `raw` selects the form of the response, and is not an option of the operation.
    const selectsForm = name === 'raw' && operation.http?.sendsEntry === true;
    const known = selectsForm ? operation.options : queryOptionsOf(operation);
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
function millisOf(seconds: string | readonly string[]): number {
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

/** Each tag of an `If-Match` list costs one attempt to write. */
const MAX_ETAGS = 16;

/** `If-Match` and `If-None-Match` of a write: where all siblings were read the tag is the context of them, which the write replaces. */
function conditionsOf(
  { options }: OperationSpec,
  headers: Asked['headers'],
  keepsSiblings: () => boolean,
): Condition {
  const [match, noMatch] = [headers['if-match'], headers['if-none-match']];
  if (match === undefined && noMatch === undefined) return {};
  if (!('ifVersion' in options)) throw unfit('this takes no condition');
  if (noMatch !== undefined) {
    if (noMatch !== '*' || match !== undefined) throw unfit('a write takes If-Match, or If-None-Match: *');
    return { ifVersion: null };
  }
  if (match === '*') return { ifVersion: '*' };
  const tags = parseEtags(String(match)) ?? [];
  const [tag] = tags;
  if (tag === undefined || tags.length > MAX_ETAGS)
    throw unfit(`If-Match must be *, or 1 to ${MAX_ETAGS} ETags in quotes`);
  const [ifVersion, ...otherVersions] = tags.filter((one) => isDot(one));
  const hasContext = !tags.every((one) => isDot(one)) && keepsSiblings();
  if (tags.length > 1 && (hasContext || headers['idempotency-key'] !== undefined))
    throw unfit('If-Match must be a single ETag for siblings, and with an Idempotency-Key');
  if (hasContext) return { context: tag };
  if (ifVersion !== undefined) return { ifVersion, otherVersions };
  throw new RumeurError('PRECONDITION_FAILED', 'no value ever had this ETag', {
    hint: 'read the key again, and decide anew',
  });
}

const unfit = (message: string): RumeurError =>
  new RumeurError('ARGUMENT_INVALID', message, { hint: 'take the ETag from the answer to a GET of the key' });

/** The text of a body in UTF-8. */
function textOf({ body }: Asked): string {
  if (!Buffer.isBuffer(body)) return '';
  if (!isUtf8(body)) throw new RumeurError('VALUE_INVALID', 'the body is not UTF-8');
  return body.toString();
}

/** A value as JSON text, or bytes: of `text/plain` the string, of everything else the body as it stands. */
function valueOfBody(asked: Asked): string | Uint8Array {
  const type = String(asked.headers['content-type'] ?? '');
  if (/^application\/octet-stream\b/i.test(type))
    return (asked.body as Uint8Array | undefined) ?? new Uint8Array();
  const text = textOf(asked);
  return /^text\/plain\b/i.test(type) ? JSON.stringify(text) : text;
}

/** The changes of a batch, with each value as JSON text, so that its digits stay. */
function changesIn(text: string): unknown {
  const changes: unknown = text === '' ? undefined : JSON.parse(text);
  if (!Array.isArray(changes)) return changes;
  const texts = partsOf(text);
  return changes.map((change: unknown, i) =>
    typeof change === 'object' && change !== null && 'value' in change
      ? { ...change, value: memberText(texts[i] ?? '', 'value') }
      : change,
  );
}

/** An argument in a JSON body: the member of its name, or the whole. `undefined` without a body. */
function memberOf(asked: Asked, argument: Argument): unknown {
  const text = textOf(asked);
  if (text === '') return undefined;
  const body: unknown = JSON.parse(text);
  if (typeof body !== 'object' || body === null || Array.isArray(body)) return body;
  const name = memberNameOf(argument) ?? '';
  return Object.hasOwn(body, name) ? (body as Record<string, unknown>)[name] : body;
}
