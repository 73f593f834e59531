/** Commands, beside those of `redis-cli` and `etcdctl`. Each call starts a process. */
import type { Redis } from 'ioredis';
import { findProgram } from '../../../../test/tools/programs.ts';
import { bindProgram, type RunCommand } from '../callers/run-program.ts';
import {
  buildDocument,
  checkDocument,
  listKeys,
  MEMBERS,
  parseJson,
  RANGE,
  RANGE_KEYS,
  SET_MEMBERS,
  SMALL_DOCUMENT,
  toMember,
  toRangePrefix,
  toSetKey,
  toValueKey,
  TTL_SECONDS,
  VALUE_BYTES,
  VALUES,
} from '../fixtures.ts';
import { check, type Operation, type Prepare, type Workload } from '../operation.ts';

/** Concurrent commands compete only for the CPU to start, so `get` and `set` stand for all. */
const MANY_CALLERS = [4, 1];
const SETS = ['--bucket', 'sets'];
const SMALL_JSON = JSON.stringify(SMALL_DOCUMENT);
const ON_A_RANGE = { input: RANGE_KEYS, fixture: RANGE };
const ON_A_SET = { fixture: MEMBERS, buckets: ['sets'] } as const;

const bindRival = (program: string, args: readonly string[]): RunCommand =>
  bindProgram(findProgram(program) ?? program, args);

function withRedisCli(prepare: Prepare<RunCommand>): Prepare<Redis> {
  return (_, workload) => prepare(bindRival('redis-cli', ['-e', '-u', ...workload.urls]), workload);
}

const countLines = (output: string): number => output.split('\n').length;

/** A command that must print this text. */
function expectOutput(
  expected: (workload: Workload) => string,
  buildArgs: (key: string, size: number) => string[],
): Prepare<RunCommand> {
  return (run, workload) => async (key) =>
    check(await run(buildArgs(key, workload.size)), expected(workload));
}

const prints = (text: string, buildArgs: (key: string, size: number) => string[]): Prepare<RunCommand> =>
  expectOutput(() => text, buildArgs);

const printsSize = (buildArgs: (size: number) => string[]): Prepare<RunCommand> =>
  expectOutput(
    ({ size }) => String(size),
    (_, size) => buildArgs(size),
  );

const printsLines =
  (buildArgs: (size: number) => string[], countExpected = (size: number) => size): Prepare<RunCommand> =>
  (run, { size }) =>
  async () =>
    check(countLines(await run(buildArgs(size))), countExpected(size));

const mentions =
  (text: string, args: string[]): Prepare<RunCommand> =>
  (run) =>
  async () => {
    const output = await run(args);
    check(output.includes(text), true);
  };

const get: Prepare<RunCommand> =
  (run, { size }) =>
  async (_, i) =>
    checkDocument(parseJson(await run(['get', toValueKey(size, i)])), size);

function setFromStdin(buildArgs: (key: string) => string[]): Prepare<RunCommand> {
  return (run, { size }) => {
    const json = JSON.stringify(buildDocument(size));
    return async (key) => check(await run(buildArgs(key), json), 'OK');
  };
}

const OPERATIONS: readonly Operation[] = [
  {
    name: 'get',
    input: VALUE_BYTES,
    callers: MANY_CALLERS,
    fixture: VALUES,
    cli: get,
    redis: withRedisCli(get),
  },
  {
    name: 'set',
    input: VALUE_BYTES,
    callers: MANY_CALLERS,
    cli: setFromStdin((key) => ['set', key, '-']),
    redis: withRedisCli(setFromStdin((key) => ['-x', 'set', key])),
  },
  {
    name: 'set, patch and delete',
    cli: (run) => async (key) => {
      await run(['set', key, '{"a":1}']);
      await run(['patch', key, '{"b":2}']);
      check(await run(['delete', key]), 'OK');
    },
    redis: withRedisCli((run) => async (key) => {
      await run(['hset', key, 'a', '1']);
      await run(['hset', key, 'b', '2']);
      check(await run(['del', key]), '1');
    }),
  },
  {
    name: 'touch',
    fixture: VALUES,
    cli: prints('OK', (_, size) => ['touch', toValueKey(size, 0), '--ttl', `${TTL_SECONDS}s`]),
    redis: withRedisCli(prints('1', (_, size) => ['expire', toValueKey(size, 0), String(TTL_SECONDS)])),
  },
  {
    name: 'incr',
    buckets: ['counters'],
    cli: (run) => async (key, i) => check(await run(['incr', key, '--bucket', 'counters']), String(i + 1)),
    redis: withRedisCli((run) => async (key, i) => check(await run(['incr', key]), String(i + 1))),
  },
  {
    name: 'txn',
    cli: (run) => async (key) => {
      const items = listKeys(key, 2).map((item) => ({ key: item, value: SMALL_DOCUMENT }));
      check(await run(['txn', '-'], JSON.stringify(items)), 'OK');
    },
    redis: withRedisCli(
      prints('OK', (key) => ['mset', ...listKeys(key, 2).flatMap((item) => [item, SMALL_JSON])]),
    ),
  },
  {
    name: 'sadd and srem',
    ...ON_A_SET,
    cli:
      (run, { size }) =>
      async (member) => {
        check(await run(['sadd', toSetKey(size), member, ...SETS]), '1');
        check(await run(['srem', toSetKey(size), member, ...SETS]), '1');
      },
    redis: withRedisCli((run, { size }) => async (member) => {
      check(await run(['sadd', toSetKey(size), member]), '1');
      check(await run(['srem', toSetKey(size), member]), '1');
    }),
  },
  {
    name: 'sismember',
    ...ON_A_SET,
    cli: prints('true', (_, size) => ['sismember', toSetKey(size), toMember(0), ...SETS]),
    redis: withRedisCli(prints('1', (_, size) => ['sismember', toSetKey(size), toMember(0)])),
  },
  {
    name: 'scard',
    ...ON_A_SET,
    cli: printsSize((size) => ['scard', toSetKey(size), ...SETS]),
    redis: withRedisCli(printsSize((size) => ['scard', toSetKey(size)])),
  },
  {
    name: 'smembers',
    ...ON_A_SET,
    input: SET_MEMBERS,
    cli: printsLines((size) => ['smembers', toSetKey(size), ...SETS]),
    redis: withRedisCli(printsLines((size) => ['smembers', toSetKey(size)])),
  },
  {
    name: 'keys',
    ...ON_A_RANGE,
    cli: printsLines((size) => ['keys', toRangePrefix(size)]),
    redis: withRedisCli(printsLines((size) => ['hkeys', toRangePrefix(size)])),
  },
  {
    name: 'count',
    ...ON_A_RANGE,
    cli: printsSize((size) => ['count', toRangePrefix(size)]),
    redis: withRedisCli(printsSize((size) => ['hlen', toRangePrefix(size)])),
  },
  {
    name: 'export',
    ...ON_A_RANGE,
    // An export has a header and a trailer.
    cli: printsLines(
      (size) => ['export', '-', '--bucket', 'default', '--prefix', toRangePrefix(size)],
      (size) => size + 2,
    ),
    redis: withRedisCli(
      printsLines(
        (size) => ['hgetall', toRangePrefix(size)],
        (size) => 2 * size,
      ),
    ),
  },
  {
    name: 'import and clear',
    input: RANGE_KEYS,
    cli:
      (run, { size }) =>
      async (prefix) => {
        const lines = listKeys(prefix, size).map((key) => JSON.stringify({ key, value: SMALL_DOCUMENT }));
        await run(['import', '-'], lines.join('\n'));
        check(await run(['clear', prefix]), String(size));
      },
    redis: withRedisCli((run, { size }) => async (hash) => {
      const lines = listKeys(hash, size).map((key) => `HSET ${hash} ${key} '${SMALL_JSON}'\r\n`);
      const summary = await run(['--pipe'], lines.join(''));
      check(summary.endsWith(`errors: 0, replies: ${size}`), true);
      await run(['unlink', hash]);
    }),
  },
  {
    name: 'publish',
    cli: prints('OK', (topic) => ['publish', topic, SMALL_JSON]),
    redis: withRedisCli(prints('0', (topic) => ['publish', topic, SMALL_JSON])),
  },
  {
    name: 'status',
    cli: mentions('peer1', ['status']),
    redis: withRedisCli(mentions('role:master', ['info'])),
  },
  {
    name: 'getPeers',
    cli: mentions('peer2', ['getPeers']),
    redis: withRedisCli(mentions('master', ['role'])),
  },
  {
    name: 'buckets',
    cli: mentions('default', ['buckets']),
    redis: withRedisCli(mentions('Keyspace', ['info', 'keyspace'])),
  },
  {
    name: 'lock',
    buckets: ['strong'],
    cli: prints('held', (name) => ['lock', name, '--bucket', 'strong', '--', 'echo', 'held']),
    etcd(_, workload) {
      const run = bindRival('etcdctl', ['--endpoints', ...workload.urls]);
      return prints('held', (name) => ['lock', name, 'echo', 'held'])(run, workload);
    },
  },
];

export const COMMAND_OPERATIONS = OPERATIONS.map((operation): Operation => ({ callers: [1], ...operation }));
