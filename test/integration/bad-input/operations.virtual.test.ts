import { afterAll, beforeAll, describe, expect, test } from '@jest/globals';
import type { Socket } from 'socket.io-client';
import { getBodyArgument } from '../../../src/server/http/request.ts';
import { type JsonSchema as Schema, toJsonSchema } from '../../../src/contract/parameter-builders.ts';
import { type Operation, OPERATIONS } from '../../../src/services/dispatcher.ts';
import type { BucketPolicy, ErrorCode, Peer } from '../../../src/index.ts';
import { ApiValidator } from '../../tools/api-validator.ts';
import { validRecords, validValues, invalidValues, invalidRecords } from '../../tools/schema-arbitraries.ts';
import fc, { scaleRuns } from '../../tools/properties.ts';
import { call, connect } from '../../tools/socket-client.ts';
import { PeerFixture } from '../../tools/peer-fixture.ts';
import { ERROR_STATUSES } from '../../../src/model/base/error-table.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

/**
 * One bucket per policy. The extra bucket `kept` is never used by generated calls, so its data must stay
 * intact.
 */
const BUCKETS = {
  visits: { policy: 'counter' },
  tags: { policy: 'set' },
  carts: { policy: 'siblings' },
  orders: { policy: 'fww' },
  locks: { policy: 'leader' },
  kept: { policy: 'lww' },
} as const;

const fixture = new PeerFixture();

/** The peer uses disk storage, because `ackedBy` never lists an in-memory peer. */
let peer: Peer;
let socket: Socket;
let description: ApiValidator;
/** Collects the server-pushed messages that do not match the AsyncAPI document. */
const invalidMessages: string[] = [];

beforeAll(async () => {
  peer = await fixture.openWith({ dataDir: fixture.folder, buckets: BUCKETS });
  await peer.recoverQuorum({ bucket: 'locks', acceptDataLoss: true });
  await peer.whenReady();
  [socket, description] = await Promise.all([connect(peer.url), ApiValidator.fetch(peer.url)]);
  socket.onAny((name: string, ...payload) => {
    const problem = description.validateMessage(name, payload);
    if (problem !== undefined) invalidMessages.push(`${name}: ${problem}`);
  });
  for (const bucket of ['default', 'tags', 'carts']) await call(socket, 'watch', { bucket });
  await peer.set('before', 'whole', { bucket: 'kept' });
});
afterAll(async () => {
  socket.disconnect();
  await fixture.close();
  expect(invalidMessages).toEqual([]);
});

/** Returns the state that an invalid call must not change. */
const readState = async (): Promise<unknown> => {
  const { buckets, peers, unreachedSeeds } = await peer.status();
  const contents = Object.values(buckets).map(({ hash, vector }) => ({ hash, vector }));
  return { peers, unreachedSeeds, contents };
};

type Schemas = Readonly<Record<string, Schema>>;

/**
 * Generates a random subset of the options, and a bucket that supports the operation.
 * @param schemas the options as one transport names them; HTTP renames or omits some of the operation's
 */
function generateOptions(
  schemas: Schemas,
  { options, policies }: Operation,
): fc.Arbitrary<Record<string, unknown>> {
  const otherSchemas = Object.fromEntries(Object.entries(schemas).filter(([name]) => name !== 'bucket'));
  const isUsable = (name: string, policy: BucketPolicy): boolean =>
    policies ? policies.includes(policy) : name !== 'kept';
  const buckets = Object.entries(BUCKETS)
    .filter(([name, { policy }]) => isUsable(name, policy))
    .map(([bucket]) => ({ bucket }));
  const bucket = 'bucket' in options ? fc.constantFrom({}, ...buckets) : fc.constant({});
  const otherOptions = fc.oneof(fc.constant({}), validRecords(otherSchemas));
  const operationHas = (option: string): boolean => option in options;
  const transportAccepts = (option: string): boolean => option in schemas;
  // Keep timeouts short, because there are no other peers to wait for.
  const chooseTimeouts = (generated: object, bucketOption: { bucket?: string }): object => {
    const isLeaderBucket = bucketOption.bucket === 'locks';
    // Locks get a long TTL, because an expiring lock would cause a write that the test does not expect.
    const isLockRequest = operationHas('mode');
    if (isLockRequest) {
      const lifetime = transportAccepts('ttl') ? { ttl: 3600 } : { ttlMs: 3_600_000 };
      return { timeoutMs: 1, ...lifetime };
    }
    // Writes to the leader bucket get a longer timeout, because the leader needs time to commit.
    if (isLeaderBucket && transportAccepts('acks')) return { timeoutMs: 5000, acks: 'majority' };
    const isWriteWithTimeout = transportAccepts('timeoutMs') && operationHas('idempotencyKey');
    if (isLeaderBucket && isWriteWithTimeout) return { timeoutMs: 5000 };
    return 'acks' in generated ? { timeoutMs: 1 } : {};
  };
  return fc.tuple(otherOptions, bucket).map(([record, bucketOption]) => ({
    ...record,
    ...chooseTimeouts(record, bucketOption),
    ...bucketOption,
  }));
}

describe('a Socket.IO event', () => {
  const getOptionSchemas = ({ options }: Operation): Schemas =>
    Object.fromEntries(Object.entries(options).map(([name, option]) => [name, toJsonSchema(option)]));
  const generateArguments = (event: Operation): fc.Arbitrary<unknown[]> =>
    fc.tuple(...event.args.map((argument) => validValues(toJsonSchema(argument))));

  const validCalls = (event: Operation): fc.Arbitrary<unknown[]> =>
    fc
      .tuple(generateArguments(event), generateOptions(getOptionSchemas(event), event))
      .map(([args, options]) => [...args, options]);

  /** Generates calls that each have exactly one invalid input. */
  function invalidCalls(event: Operation): fc.Arbitrary<unknown[]> {
    const args = generateArguments(event);
    const required = event.args.filter(({ optional }) => !optional).length;
    const withLast = (last: fc.Arbitrary<unknown>): fc.Arbitrary<unknown[]> =>
      fc.tuple(args, last).map(([validArgs, value]) => [...validArgs, value]);
    const calls: fc.Arbitrary<unknown[]>[] = [];
    for (const [index, argument] of event.args.entries()) {
      for (const values of invalidValues(toJsonSchema(argument))) {
        const withInvalidArgument = fc
          .tuple(args, values)
          .map(([validArgs, value]) => validArgs.with(index, value));
        calls.push(withInvalidArgument);
      }
    }
    for (const options of invalidRecords(getOptionSchemas(event))) calls.push(withLast(options));
    const withExtraArgument = validCalls(event).map((validArgs) => [...validArgs, 'one too many']);
    calls.push(withExtraArgument);
    if (required > 0) {
      const withMissingArgument = args.map((validArgs) => validArgs.slice(0, required - 1));
      calls.push(withMissingArgument);
    }
    return fc.oneof(...calls);
  }

  async function succeeds(name: string, args: readonly unknown[]): Promise<boolean> {
    const ack = await call(socket, name, ...args);
    expect(description.validateMessage(`${name}Response`, ack)).toBeUndefined();
    if (ack.error) expect(ERROR_STATUSES[ack.error.code as ErrorCode].httpStatus).toBeLessThan(500);
    return ack.ok;
  }

  test.each([
    ['set', ['k', 1], 'default'],
    ['delete', ['k'], 'default'],
    ['incr', ['k'], 'visits'],
    ['decr', ['k'], 'visits'],
  ])('%s with acks matches its response schema', async (name, args, bucket) => {
    expect(await succeeds(name, [...args, { bucket, acks: 'all' }])).toBe(true);
  });

  test.each(OPERATIONS.map((event) => [event.name, event] as const))(
    '%s matches its response schema, and rejects a call with one invalid input',
    async (name, event) => {
      const before = await readState();
      const refused = fc.property(invalidCalls(event), async (args) =>
        expect(await succeeds(name, args)).toBe(false),
      );
      await fc.assert(refused, { numRuns: scaleRuns(60) });
      expect(await readState()).toEqual(before);
      if (event.access !== 'admin') {
        const accepted = fc.property(validCalls(event), async (args) => {
          await succeeds(name, args);
        });
        await fc.assert(accepted, { numRuns: scaleRuns(30) });
        expect(await peer.get('before', { bucket: 'kept' })).toBe('whole');
      }
    },
  );
});

describe('an HTTP request', () => {
  interface Request {
    /** The value of the path parameter. */
    readonly subject: string;
    readonly query: readonly (readonly [name: string, text: string])[];
    readonly body: string | undefined;
  }
  interface Parameter {
    readonly name: string;
    readonly in: 'path' | 'query' | 'header';
    readonly schema: Schema;
  }

  /** Invalid strings for each parameter type. */
  const INVALID_TEXTS: Readonly<Record<string, readonly string[]>> = {
    integer: ['', 'x', '1.5', '-1', '1e3', '0x10', '9'.repeat(400)],
    number: ['', 'x', '-1', '1,5', 'NaN', 'Infinity', '9'.repeat(400)],
    boolean: ['yes', '1', 'null', 'TRUE'],
  };

  function listInvalidTexts({ type, minimum = 0 }: Schema): readonly string[] {
    const texts = INVALID_TEXTS[String(type)] ?? [];
    return minimum < 0 ? texts.filter((text) => text !== '-1') : texts;
  }

  const toText = (value: unknown): string => (typeof value === 'string' ? value : JSON.stringify(value));
  const toJsonTexts = (values: fc.Arbitrary<unknown>): fc.Arbitrary<string> =>
    values.map((value) => JSON.stringify(value));

  /** Returns the OpenAPI schemas of the path parameter and of the query parameters. */
  function getParameterSchemas({ http }: Operation): { readonly subject: Schema; readonly query: Schemas } {
    type Paths = Record<string, Record<string, { readonly parameters: Parameter[] }>>;
    const { paths } = description.openApi as { readonly paths: Paths };
    const { method = '', path = '' } = http ?? {};
    const route = paths[path]?.[method.toLowerCase()];
    const all = route?.parameters ?? [];
    const query = all.filter((parameter) => parameter.in === 'query' && parameter.name !== 'key');
    return {
      subject: all.find((parameter) => parameter.in === 'path')?.schema ?? {},
      query: Object.fromEntries(query.map(({ name, schema }) => [name, schema])),
    };
  }

  function validRequests(operation: Operation): fc.Arbitrary<Request> {
    const { subject, query } = getParameterSchemas(operation);
    const argument = getBodyArgument(operation);
    // URL normalization would turn a path such as `/trace/..` into a request for the console. Generate `.`
    // and `..` only for keys, which can be passed in the query string instead.
    const isKey = operation.args[0]?.name === 'key';
    const canSend = (text: string): boolean => isKey || !['.', '..'].includes(text);
    const toQuery = (record: object): Request['query'] =>
      Object.entries(record).map(([name, value]) => [name, toText(value)]);
    const bodyValues = argument && validValues(toJsonSchema(argument));
    return fc.record({
      subject: validValues(subject).map(toText).filter(canSend),
      query: generateOptions(query, operation).map(toQuery),
      body: bodyValues ? toJsonTexts(bodyValues) : fc.constant(undefined),
    });
  }

  /** Generates requests that each have exactly one invalid input. */
  function invalidRequests(operation: Operation): fc.Arbitrary<Request> {
    const { subject, query } = getParameterSchemas(operation);
    const argument = getBodyArgument(operation);
    const valid = validRequests(operation);
    const withBody = (bodies: fc.Arbitrary<string | undefined>): fc.Arbitrary<Request> =>
      fc.tuple(valid, bodies).map(([request, body]) => ({ ...request, body }));
    const withParameters = (name: string, ...texts: string[]): fc.Arbitrary<Request> =>
      valid.map((request) => {
        const others = request.query.filter(([other]) => other !== name);
        const added = texts.map((text) => [name, text] as const);
        return { ...request, query: [...others, ...added] };
      });
    const tooLong = ({ maxLength }: Schema): string[] => (maxLength ? ['k'.repeat(maxLength + 1)] : []);
    const requests = [withParameters('unheard-of', ''), withParameters('bucket', 'a', 'b')];
    for (const text of tooLong(subject)) {
      requests.push(valid.map((request) => ({ ...request, subject: text })));
    }
    for (const [name, schema] of Object.entries(query)) {
      const texts = [...listInvalidTexts(schema), ...tooLong(schema)];
      for (const text of texts) requests.push(withParameters(name, text));
    }
    if (operation.http?.method !== 'GET') {
      const malformedJson = fc.constantFrom('{', '[1,]', '\ufeff1', '['.repeat(5000));
      requests.push(withBody(malformedJson));
    }
    if (argument !== undefined) {
      const bodies: fc.Arbitrary<string | undefined>[] = invalidValues(toJsonSchema(argument)).map(
        toJsonTexts,
      );
      if (!argument.optional) bodies.push(fc.constant(undefined));
      requests.push(...bodies.map(withBody));
    }
    return fc.oneof(...requests);
  }

  async function succeeds({ http }: Operation, { subject, query, body }: Request): Promise<boolean> {
    const { method = 'GET', path = '' } = http ?? {};
    // Pass the keys '', '.' and '..' in the query string, because `fetch` would normalize them out of the
    // path.
    const isNormalized = ['', '.', '..'].includes(subject) && path.includes('{key}');
    const segment = isNormalized ? '' : encodeURIComponent(subject.toWellFormed());
    const placeholder = /\{\w+\}/;
    const pathname = path.replace(placeholder, segment);
    const parameters = new URLSearchParams();
    for (const [name, text] of query) parameters.append(name, text);
    if (isNormalized) parameters.append('key', subject);
    const response = await fetch(`${peer.url}${pathname}?${parameters.toString()}`, {
      method,
      headers: { 'content-type': 'application/json' },
      body: body ?? null,
    });
    const contentType = response.headers.get('content-type') ?? '';
    const isJson = contentType.startsWith('application/json');
    const parsed = (isJson ? await response.json() : await response.text()) as { readonly code: ErrorCode };
    expect(response.status).toBeLessThan(500);
    if (!response.ok) expect(response.status).toBe(ERROR_STATUSES[parsed.code].httpStatus);
    // Skip schema validation for a raw value, which can be any JSON.
    const isRawValue = response.ok && parameters.get('raw') === 'true';
    if (isJson && !isRawValue) {
      expect(description.validateResponse(method, pathname, response.status, parsed)).toBeUndefined();
    }
    return response.ok;
  }

  const httpOperations = OPERATIONS.filter(({ http }) => http);
  test.each(httpOperations.map((operation) => [operation.name, operation] as const))(
    'for %s matches its response schema, and is rejected with one invalid input',
    async (_name, operation) => {
      const before = await readState();
      const refused = fc.property(invalidRequests(operation), async (request) =>
        expect(await succeeds(operation, request)).toBe(false),
      );
      await fc.assert(refused, { numRuns: scaleRuns(60) });
      expect(await readState()).toEqual(before);
      if (operation.access !== 'admin') {
        const accepted = fc.property(validRequests(operation), async (request) => {
          await succeeds(operation, request);
        });
        await fc.assert(accepted, { numRuns: scaleRuns(30) });
        expect(await peer.get('before', { bucket: 'kept' })).toBe('whole');
      }
    },
  );
});
