import { Buffer, isUtf8 } from 'node:buffer';
import { RumeurError } from '../../data/base/errors.js';
import { isDot } from '../arguments.js';
import type { BucketPolicy } from '../bucket-policy.js';
import type { ArgumentName } from '../operations/argument-schemas.js';
import { memberText, partsOf } from '../operations/json-parts.js';
import type { Operation } from '../operations/operation.js';
import { checkOption, OPTIONS, type OptionName, type Options } from '../operations/options.js';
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
}

const NO_BODY = 'what it takes are parameters in the address, such as ?ttl=60';

/** Options that go otherwise over HTTP: values are JSON there, and conditions are headers. */
const ELSEWHERE: ReadonlySet<OptionName> = new Set(['raw', 'ifDot', 'ttlMs', 'once']);
export const queryOptionsOf = ({ options }: Pick<Operation, 'options'>): OptionName[] =>
  options.filter((name) => !ELSEWHERE.has(name));

/** @throws `ARGUMENT_INVALID`, `VALUE_INVALID`, `KEY_INVALID` */
export function callOf(
  { operation, argument }: Found,
  asked: Asked,
  policyOf: (bucket: string) => BucketPolicy,
): HttpCall {
  const given = optionsOf(operation, asked.query);
  const options =
    operation.access === 'read'
      ? given
      : Object.assign(
          given,
          onceIn(operation, asked.headers['idempotency-key']),
          conditionsOf(operation, asked.headers, () => policyOf(given.bucket ?? 'default')),
        );
  const subject = argument === undefined ? undefined : subjectOf(argument, asked.query);
  const own = subject === undefined ? [] : [subject];
  const name = bodyArgumentOf(operation);
  if (asked.body !== undefined) checkForm(asked);
  if (name === undefined) {
    if (textOf(asked) !== '')
      throw new RumeurError('ARGUMENT_INVALID', 'this takes no body', { hint: NO_BODY });
    return { subject, args: own, options };
  }
  if (name === 'value' || name === 'message')
    return { subject, args: [...own, valueOfBody(asked)], options: { raw: true, ...options } };
  if (operation.name === 'write')
    return { subject, args: [changesIn(textOf(asked))], options: { raw: true, ...options } };
  return { subject, args: [...own, memberOf(asked, name)], options };
}

/** `Idempotency-Key`, in quotes or without. @throws `ARGUMENT_INVALID` where nothing is written */
function onceIn({ options }: Operation, key: string | readonly string[] | undefined): Options {
  if (key === undefined) return {};
  const once = String(key).replace(/^"(.*)"$/, '$1');
  checkOption(options, 'once', once, refusal);
  return { once };
}

const refusal = (what: string, hint?: string): RumeurError =>
  new RumeurError('ARGUMENT_INVALID', what, hint === undefined ? {} : { hint });

/** What the argument in the path is called in answers; a peer is not named there. */
export const subjectNameOf = ({ http }: Operation): string | undefined =>
  /\{(?!peer)(\w+)\}/.exec(http?.path ?? '')?.[1];

/** The argument that is the body of a request, if any: a path takes the first where it has a place for it. */
export const bodyArgumentOf = ({ args, optional, http }: Operation): ArgumentName | undefined =>
  args[http?.path.includes('{') ? 1 : 0] ?? optional;

/** The name under which an argument may stand in an object too; values and changes are the whole body. */
export const memberNameOf = (argument: ArgumentName): string | undefined =>
  argument === 'value' || argument === 'message' || argument.startsWith('[{')
    ? undefined
    : argument.match(/\w+/g)?.at(-1);

/** What no path can carry, such as `..`, goes as a parameter. */
export function subjectOf(argument: string, { key }: Asked['query']): string {
  if (argument === '' && typeof key === 'string') return key;
  return argument.includes('%') ? decodeURIComponent(argument) : argument;
}

/** An empty parameter turns other flags on. These need `=true`, because `?all=$UNSET` must not delete data. */
const DESTRUCTIVE_FLAGS: ReadonlySet<string> = new Set(['all', 'evict', 'acceptDataLoss', 'force']);

export function optionsOf(
  operation: Pick<Operation, 'options'> & Partial<Pick<Operation, 'name' | 'http'>>,
  query: Asked['query'],
): Options {
  const options: Record<string, unknown> = {};
  for (const name of Object.keys(query)) {
    const text = query[name] ?? '';
    if (name === 'key' && operation.http?.path.includes('{')) continue;
    if (name === 'ttl' && operation.options.includes('ttlMs')) {
      options['ttlMs'] = millisOf(text);
      continue;
    }
    // It is about the answer, see `send`.
    const isRaw = name === 'raw' && operation.name === 'entry';
    const option = name === 'w' ? 'waitFor' : name;
    if (text === '' && DESTRUCTIVE_FLAGS.has(option))
      throw refusal(`parameter ${option} must not be empty`, `write ${option}=true to confirm the operation`);
    // A grant has commas of its own.
    const value =
      option === 'grants'
        ? [text].flat()
        : valueOf((OPTIONS as Partial<typeof OPTIONS>)[option as OptionName]?.type, text);
    checkOption(isRaw ? ['raw'] : queryOptionsOf(operation), option, value, refusal);
    if (!isRaw) options[option] = value;
  }
  return options;
}

/** A time to live in seconds, as other stores take it. @throws `ARGUMENT_INVALID` */
function millisOf(seconds: string | readonly string[]): number {
  const millis = Math.round(1000 * Number(seconds));
  const isSound = /^[\d.]+$/.test(String(seconds)) && millis >= 1 && millis <= (OPTIONS.ttlMs.maximum ?? 0);
  if (isSound) return millis;
  throw new RumeurError('ARGUMENT_INVALID', `ttl is ${JSON.stringify(seconds)}, and not a number of seconds`);
}

/** What a parameter says of this type; what says nothing sensible stays a text, and is refused as one. */
function valueOf(type: unknown, text: string | readonly string[]): unknown {
  if (type === 'boolean') return text === '' || text === 'true' || (text === 'false' ? false : text);
  if (type === 'array') return [text].flat().flatMap((one) => one.split(','));
  return String(type).includes('integer') && /^\d{1,15}$/.test(String(text)) ? Number(text) : text;
}

/** `"dot"`, as we give it in `ETag`, that of the bare value too; proxies that compress call it weak. */
const TAG = /^(?:W\/)?"([^";]*)(?:;bare)?"$/;

/** `If-Match` and `If-None-Match` of a write: where all siblings were read the tag is the context of them, which the write replaces. */
function conditionsOf(
  { options }: Operation,
  headers: Asked['headers'],
  policyOf: () => BucketPolicy,
): Options {
  const [match, noMatch] = [headers['if-match'], headers['if-none-match']];
  if (match === undefined && noMatch === undefined) return {};
  if (!options.includes('ifDot')) throw unfit('this takes no condition');
  if (noMatch !== undefined) {
    if (noMatch !== '*' || match !== undefined) throw unfit('a write takes If-Match, or If-None-Match: *');
    return { ifDot: null };
  }
  if (match === '*') return { ifDot: '*' };
  const tag = TAG.exec(String(match))?.[1];
  if (tag === undefined) throw unfit('If-Match is one ETag, in quotes, or *');
  if (isDot(tag)) return { ifDot: tag };
  if (policyOf() === 'siblings') return { context: tag };
  throw new RumeurError('CHANGED', 'no value ever had this ETag', {
    hint: 'read the key again, and decide anew',
  });
}

const unfit = (message: string): RumeurError =>
  new RumeurError('ARGUMENT_INVALID', message, { hint: 'take the ETag from the answer to a GET of the key' });

/** What a body may not be, by header field. */
const FORMS: readonly (readonly [name: string, isUnfit: RegExp, what: string])[] = [
  ['content-encoding', /^(?!identity$)./i, 'the body is compressed'],
  ['content-range', /./, 'the body is a part of a value'],
  ['content-type', /charset=(?!"?(?:utf-8|us-ascii)\b)/i, 'the body has another character set than UTF-8'],
];

/** Stored as it stands it would be read as something else. @throws `ARGUMENT_INVALID` */
function checkForm({ headers }: Asked): void {
  for (const [name, isUnfit, what] of FORMS)
    if (headers[name] !== undefined && isUnfit.test(String(headers[name])))
      throw new RumeurError('ARGUMENT_INVALID', `${what}, says ${name}`, {
        hint: 'send the whole value in UTF-8, or bytes with content-type: application/octet-stream',
      });
}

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
function memberOf(asked: Asked, argument: ArgumentName): unknown {
  const text = textOf(asked);
  if (text === '') return undefined;
  const body: unknown = JSON.parse(text);
  if (typeof body !== 'object' || body === null || Array.isArray(body)) return body;
  const name = memberNameOf(argument) ?? '';
  return Object.hasOwn(body, name) ? (body as Record<string, unknown>)[name] : body;
}
