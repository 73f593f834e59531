import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from '@jest/globals';
import type { Socket } from 'socket.io-client';
import { getBodyArgument } from '../../src/server/http/request.js';
import { STATUSES } from '../../src/server/http/errors.js';
import { type JsonSchema as Schema, toJsonSchema } from '../../src/contract/parameters.js';
import { type Operation, OPERATIONS } from '../../src/services/dispatcher.js';
import { type ErrorCode, Peer } from '../../src/index.js';
import { Description } from '../tools/described.js';
import { recordOf, right, wrong, wrongRecords } from '../tools/from-schema.js';
import fc, { tries } from '../tools/properties.js';
import { call, connect } from '../tools/socket-client.js';

/** A bucket of each policy, and one that no call names. */
const BUCKETS = {
  visits: { policy: 'counter' },
  tags: { policy: 'set' },
  carts: { policy: 'siblings' },
  orders: { policy: 'fww' },
  locks: { policy: 'leader' },
  kept: { policy: 'lww' },
} as const;

/** Only who has a disk can be named as having a write. */
const dataDir = mkdtempSync(join(tmpdir(), 'rumeur-operations-'));
let peer: Peer;
let socket: Socket;
let description: Description;
/** What the client was told without asking, and not as it is described. */
const misheard: string[] = [];

beforeAll(async () => {
  peer = await Peer.open({ port: 0, dataDir, buckets: BUCKETS, log: { level: 'silent' } });
  await peer.recoverQuorum({ bucket: 'locks', acceptDataLoss: true });
  await peer.whenSynced();
  [socket, description] = await Promise.all([connect(peer.url), Description.of(peer.url)]);
  socket.onAny((name: string, ...heard) => {
    const problem = description.messageProblem(name, heard);
    if (problem !== undefined) misheard.push(`${name}: ${problem}`);
  });
  for (const bucket of ['default', 'tags', 'carts']) await call(socket, 'watch', { bucket });
  await peer.set('before', 'whole', { bucket: 'kept' });
});
afterAll(async () => {
  socket.disconnect();
  await peer.close();
  rmSync(dataDir, { recursive: true });
  expect(misheard).toEqual([]);
});

/** What nobody may change by mistake. */
const present = async (): Promise<unknown> => {
  const { buckets, peers, unreachedSeeds } = await peer.status();
  return [peers, unreachedSeeds, Object.values(buckets).map(({ hash, vector }) => [hash, vector])];
};

type Schemas = Readonly<Record<string, Schema>>;

/** Some of these options or none, and a bucket in which the operation works. */
function someOf(schemas: Schemas, { options, policies }: Operation): fc.Arbitrary<Record<string, unknown>> {
  const others = Object.fromEntries(Object.entries(schemas).filter(([name]) => name !== 'bucket'));
  const buckets = Object.entries(BUCKETS)
    .filter(([name, bucket]) => (policies ? policies.includes(bucket.policy) : name !== 'kept'))
    .map(([bucket]) => ({ bucket }));
  const bucket = 'bucket' in options ? fc.constantFrom({}, ...buckets) : fc.constant({});
  const some = fc.oneof(fc.constant({}), recordOf(others));
  // Nobody else is there to be waited for.
  const brief = (record: object, where: object): object => {
    const isLed = 'bucket' in where && where.bucket === 'locks';
    // A leader needs its time, and a lock that ran out would be a write that nobody has asked for.
    if ('mode' in options)
      return { timeoutMs: 1, ...('ttl' in schemas ? { ttl: 3600 } : { ttlMs: 3_600_000 }) };
    if (isLed && 'acks' in schemas) return { timeoutMs: 5000, acks: 'majority' };
    return 'acks' in record ? { timeoutMs: 1 } : {};
  };
  return fc.tuple(some, bucket).map(([record, where]) => ({ ...record, ...brief(record, where), ...where }));
}

describe('an event', () => {
  const schemasOf = ({ options }: Operation): Schemas =>
    Object.fromEntries(Object.entries(options).map(([name, option]) => [name, toJsonSchema(option)]));
  const argumentsOf = (event: Operation): fc.Arbitrary<unknown[]> =>
    fc.tuple(...event.args.map((argument) => right(toJsonSchema(argument))));

  const soundCalls = (event: Operation): fc.Arbitrary<unknown[]> =>
    fc
      .tuple(argumentsOf(event), someOf(schemasOf(event), event))
      .map(([args, options]) => [...args, options]);

  /** With one thing wrong. */
  function wrongCalls(event: Operation): fc.Arbitrary<unknown[]> {
    const args = argumentsOf(event);
    const required = event.args.filter(({ optional }) => !optional).length;
    const withLast = (last: fc.Arbitrary<unknown>): fc.Arbitrary<unknown[]> =>
      fc.tuple(args, last).map(([given, value]) => [...given, value]);
    return fc.oneof(
      ...event.args.flatMap((argument, at) =>
        wrong(toJsonSchema(argument)).map((values) =>
          fc.tuple(args, values).map(([given, value]) => given.with(at, value)),
        ),
      ),
      ...wrongRecords(schemasOf(event)).map(withLast),
      soundCalls(event).map((given) => [...given, 'one too many']),
      ...(required === 0 ? [] : [args.map((given) => given.slice(0, required - 1))]),
    );
  }

  async function isDone(name: string, args: readonly unknown[]): Promise<boolean> {
    const ack = await call(socket, name, ...args);
    expect(description.messageProblem(`${name}Answer`, ack)).toBeUndefined();
    if (ack.error) expect(STATUSES[ack.error.code as ErrorCode]).toBeLessThan(500);
    return ack.ok;
  }

  test.each([
    ['set', ['k', 1], 'default'],
    ['delete', ['k'], 'default'],
    ['incr', ['k'], 'visits'],
    ['decr', ['k'], 'visits'],
  ])('%s names who has it as described', async (name, args, bucket) => {
    expect(await isDone(name, [...args, { bucket, acks: 'all' }])).toBe(true);
  });

  test.each(OPERATIONS.map((event) => [event.name, event] as const))(
    '%s is answered as described, and refused by name with one thing wrong',
    async (name, event) => {
      const before = await present();
      const refused = fc.asyncProperty(wrongCalls(event), async (args) =>
        expect(await isDone(name, args)).toBe(false),
      );
      await fc.assert(refused, { numRuns: tries(60) });
      expect(await present()).toEqual(before);
      if (event.access === 'admin') return;
      const answered = fc.asyncProperty(soundCalls(event), async (args) => {
        await isDone(name, args);
      });
      await fc.assert(answered, { numRuns: tries(30) });
      expect(await peer.get('before', { bucket: 'kept' })).toBe('whole');
    },
  );
});

describe('a request', () => {
  interface Request {
    /** What stands in the path for its argument. */
    readonly subject: string;
    readonly query: readonly (readonly [name: string, text: string])[];
    readonly body: string | undefined;
  }
  interface Parameter {
    readonly name: string;
    readonly in: 'path' | 'query' | 'header';
    readonly schema: Schema;
  }

  /** Texts that are none of a type. */
  const NONSENSE: Readonly<Record<string, readonly string[]>> = {
    integer: ['', 'x', '1.5', '-1', '1e3', '0x10', '9'.repeat(400)],
    number: ['', 'x', '-1', '1,5', 'NaN', 'Infinity', '9'.repeat(400)],
    boolean: ['yes', '1', 'null', 'TRUE'],
  };

  const textOf = (value: unknown): string => (typeof value === 'string' ? value : JSON.stringify(value));
  const jsonOf = (values: fc.Arbitrary<unknown>): fc.Arbitrary<string> =>
    values.map((value) => JSON.stringify(value));

  /** What the document says that a request takes in its address: for the path, and by name for the query. */
  function addressOf({ http }: Operation): { readonly subject: Schema; readonly query: Schemas } {
    type Paths = Record<string, Record<string, { readonly parameters: Parameter[] }>>;
    const { paths } = description.openApi as { readonly paths: Paths };
    const all = paths[http?.path ?? '']?.[http?.method.toLowerCase() ?? '']?.parameters ?? [];
    const query = all.filter((one) => one.in === 'query' && one.name !== 'key');
    return {
      subject: all.find((one) => one.in === 'path')?.schema ?? {},
      query: Object.fromEntries(query.map(({ name, schema }) => [name, schema])),
    };
  }

  function soundRequests(operation: Operation): fc.Arbitrary<Request> {
    const { subject, query } = addressOf(operation);
    const argument = getBodyArgument(operation);
    return fc.record({
      // Only a key has another place than the path: `/trace/..` would leave as a request for the console.
      subject: right(subject)
        .map(textOf)
        .filter((text) => !/^\.{1,2}$/.test(text) || operation.args[0]?.name === 'key'),
      query: someOf(query, operation).map((record) =>
        Object.entries(record).map(([name, value]) => [name, textOf(value)] as const),
      ),
      body: argument === undefined ? fc.constant(undefined) : jsonOf(right(toJsonSchema(argument))),
    });
  }

  /** With one thing wrong. */
  function wrongRequests(operation: Operation): fc.Arbitrary<Request> {
    const { subject, query } = addressOf(operation);
    const argument = getBodyArgument(operation);
    const sound = soundRequests(operation);
    const withBody = (bodies: fc.Arbitrary<string | undefined>): fc.Arbitrary<Request> =>
      fc.tuple(sound, bodies).map(([request, body]) => ({ ...request, body }));
    const withParameters = (name: string, ...texts: string[]): fc.Arbitrary<Request> =>
      sound.map((request) => {
        const others = request.query.filter(([other]) => other !== name);
        return { ...request, query: [...others, ...texts.map((text) => [name, text] as const)] };
      });
    const tooLong = ({ maxLength }: Schema): string[] => (maxLength ? ['k'.repeat(maxLength + 1)] : []);
    return fc.oneof(
      withParameters('unheard-of', ''),
      withParameters('bucket', 'a', 'b'),
      ...tooLong(subject).map((text) => sound.map((request) => ({ ...request, subject: text }))),
      ...Object.entries(query).flatMap(([name, schema]) =>
        [...(NONSENSE[String(schema.type)] ?? []), ...tooLong(schema)].map((text) =>
          withParameters(name, text),
        ),
      ),
      ...(operation.http?.method === 'GET'
        ? []
        : [withBody(fc.constantFrom('{', '[1,]', '\ufeff1', '['.repeat(5000)))]),
      ...(argument === undefined
        ? []
        : wrong(toJsonSchema(argument)).map((values) => withBody(jsonOf(values)))),
      ...(argument === undefined || argument.optional ? [] : [withBody(fc.constant(undefined))]),
    );
  }

  async function isDone({ http }: Operation, { subject, query, body }: Request): Promise<boolean> {
    const { method = 'GET', path = '' } = http ?? {};
    // A client would tidy such a path.
    const isTidied = /^\.{0,2}$/.test(subject) && path.includes('{key}');
    const place = path.replace(/\{\w+\}/, isTidied ? '' : encodeURIComponent(subject.toWellFormed()));
    const parameters = new URLSearchParams();
    for (const [name, text] of [...query, ...(isTidied ? [['key', subject] as const] : [])])
      parameters.append(name, text);
    const answer = await fetch(`${peer.url}${place}?${parameters.toString()}`, {
      method,
      headers: { 'content-type': 'application/json' },
      ...(body === undefined ? {} : { body }),
    });
    const isJson = answer.headers.get('content-type')?.startsWith('application/json') === true;
    const said = (isJson ? await answer.json() : await answer.text()) as { readonly code: ErrorCode };
    expect(answer.status).toBeLessThan(500);
    expect(answer.ok || answer.status === STATUSES[said.code]).toBe(true);
    // A value alone is any JSON.
    if (isJson && !(answer.ok && parameters.get('raw') === 'true'))
      expect(description.answerProblem(method, place, answer.status, said)).toBeUndefined();
    return answer.ok;
  }

  test.each(OPERATIONS.filter(({ http }) => http).map((operation) => [operation.name, operation] as const))(
    'for %s is answered as described, and refused by name with one thing wrong',
    async (_name, operation) => {
      const before = await present();
      const refused = fc.asyncProperty(wrongRequests(operation), async (request) =>
        expect(await isDone(operation, request)).toBe(false),
      );
      await fc.assert(refused, { numRuns: tries(60) });
      expect(await present()).toEqual(before);
      if (operation.access === 'admin') return;
      const answered = fc.asyncProperty(soundRequests(operation), async (request) => {
        await isDone(operation, request);
      });
      await fc.assert(answered, { numRuns: tries(30) });
      expect(await peer.get('before', { bucket: 'kept' })).toBe('whole');
    },
  );
});
