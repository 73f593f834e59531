import { afterAll, beforeAll, describe, expect, test } from '@jest/globals';
import * as z from 'zod';
import type { Peer, Bucket, StandardSchema } from '../../../src/index.ts';
import { PeerFixture } from '../../tools/peer-fixture.ts';

const fixture = new PeerFixture();
let peer: Peer;
beforeAll(async () => {
  const buckets = { users: {}, seats: {}, tags: { policy: 'set' }, carts: { policy: 'siblings' } } as const;
  peer = await fixture.openWith({ storage: 'memory', buckets });
});
afterAll(() => fixture.close());

const user = z.object({ name: z.string().trim(), age: z.int().default(0), born: z.coerce.date().optional() });

describe('a bucket with a schema', () => {
  let users: Bucket<z.output<typeof user>, z.input<typeof user>>;
  beforeAll(() => {
    users = peer.bucket('users', { schema: user });
  });

  test("stores the schema's output, and returns typed values", async () => {
    await users.set('ada', { name: ' Ada ', born: new Date('1815-12-10') });
    expect(await peer.get('ada', { bucket: 'users' })).toEqual({
      name: 'Ada',
      age: 0,
      born: '1815-12-10T00:00:00.000Z',
    });
    const ada = await users.get('ada');
    const born = ada?.born satisfies Date | undefined;
    expect(ada?.name).toBe('Ada');
    expect(born?.getFullYear()).toBe(1815);
    expect(await users.get('missing')).toBeUndefined();
    // @ts-expect-error a name is a string
    await expect(users.set('bob', { name: 5 })).rejects.toMatchObject({
      code: 'VALUE_INVALID',
      message: expect.stringMatching(/the value of "bob" does not match the schema: \$\.name: .*string/),
    });
  });

  test.each([
    ['a transform', z.number().transform((euros) => euros * 100)],
    ['an asynchronous transform', z.number().transform((euros) => Promise.resolve(euros * 100))],
  ])('refuses %s that would change the value again in each read', async (_name, schema) => {
    await expect(peer.bucket('users', { schema }).set('price', 3)).rejects.toMatchObject({
      code: 'VALUE_INVALID',
      message: 'the value of "price" would change in each read',
    });
    expect(await peer.has('price', { bucket: 'users' })).toBe(false);
  });

  test('writes nothing if one value of a batch fails validation', async () => {
    const rows = [
      ['eve', { name: 'Eve' }],
      ['bad', { name: 'Bad', age: 0.5 }],
    ] as const;
    await expect(users.setMany(rows)).rejects.toThrow(/"bad" .* \$\.age/);
    expect(await users.has('eve')).toBe(false);
    await users.setMany(rows.slice(0, 1));
    await users.batch([
      { key: 'eve', deleted: true },
      { key: 'max', value: { name: ' Max ' } },
    ]);
    expect(await users.getMany(['eve', 'max'])).toEqual([undefined, { name: 'Max', age: 0 }]);
  });

  test('rejects reads of an invalid stored value, and ends iterators with the error', async () => {
    const changes = users.watch({ prefix: 'odd' });
    const seen = users.changes({ prefix: 'odd', since: 'start' });
    await peer.set('odd', { name: null }, { bucket: 'users' });
    const invalid = { code: 'VALUE_INVALID', message: expect.stringContaining('the value of "odd"') };
    await expect(users.get('odd')).rejects.toMatchObject(invalid);
    await expect(users.entry('odd')).rejects.toMatchObject(invalid);
    await expect(Array.fromAsync(users.entries({ from: 'odd' }))).rejects.toMatchObject(invalid);
    await expect(Array.fromAsync(changes)).rejects.toMatchObject(invalid);
    await expect(Array.fromAsync(seen)).rejects.toMatchObject(invalid);
    expect(await changes.next()).toEqual({ done: true, value: undefined });
    await users.delete('odd');
    const remaining = await Array.fromAsync(users.entries({ from: 'm' }));
    expect(remaining.map(({ value }) => value.name)).toEqual(['Max']);
  });
});

test('supports asynchronous schemas from any Standard Schema library', async () => {
  const free = new Set([1, 2]);
  const seat: StandardSchema<number, number> = {
    '~standard': {
      version: 1,
      vendor: 'ourselves',
      validate: async (value) => {
        await Promise.resolve();
        return free.has(value as number)
          ? { value: value as number }
          : { issues: [{ message: 'no such seat', path: [{ key: 'row' }, 3] }] };
      },
    },
  };
  const seats = peer.bucket('seats', { schema: seat });
  await seats.set('Ada', 2);
  const taken = (await seats.get('Ada')) satisfies number | undefined;
  expect(taken).toBe(2);
  await expect(seats.set('Bob', 9)).rejects.toThrow(
    /"Bob" does not match the schema: \$\.row\[3\]: no such seat/,
  );
});

test('a bucket without a schema uses its type argument', async () => {
  const seats = peer.bucket<{ row: number }>('seats');
  const written = seats.set('Eve', { row: 3 });
  // A read sees earlier writes, even if they were not awaited.
  expect((await seats.get('Eve'))?.row).toBe(3);
  const { version } = await written;
  await expect(seats.set('Eve', { row: 4 }, { ifVersion: null })).rejects.toMatchObject({
    code: 'PRECONDITION_FAILED',
  });
  await seats.set('Eve', { row: 4 }, { ifVersion: version });
  expect(await Array.fromAsync(seats.keys({ prefix: 'E' }))).toEqual(['Eve']);
  expect(await seats.clear({ prefix: 'E' })).toBe(1);
});

test('typed bucket handles also support sets and siblings', async () => {
  const tags = peer.bucket('tags');
  expect(await tags.sadd('article', ['b', 'a'])).toBe(2);
  expect(await Array.fromAsync(tags.smembers('article'))).toEqual(['a', 'b']);
  const carts = peer.bucket('carts', { schema: z.string() });
  await carts.set('ada', 'milk');
  expect((await carts.siblings('ada')).values).toMatchObject([{ value: 'milk' }]);
});

test('rejects an unknown bucket, an invalid schema and a conflicting bucket option', async () => {
  await expect(peer.bucket('nosuch').get('k')).rejects.toThrow(/unknown bucket 'nosuch'/);
  expect(() => peer.bucket('users', { schema: {} as never })).toThrow(/must be a Standard Schema/);
  const elsewhere = { bucket: 'seats' } as object;
  await expect(peer.bucket('users').get('k', elsewhere)).rejects.toMatchObject({ code: 'ARGUMENT_INVALID' });
});

const todo = z.object({ due: z.date().optional() });

describe.each([
  ['a synchronous', todo],
  ['an asynchronous', todo.refine(() => Promise.resolve(true))],
])('%s schema that cannot read its own output', (_kind, schema) => {
  const value = { due: new Date() };
  const writes: Record<string, (todos: Bucket<z.output<typeof todo>>) => Promise<unknown>> = {
    set: (todos) => todos.set('todo:b', value),
    getOrSet: (todos) => todos.getOrSet('todo:b', () => value),
    setMany: (todos) =>
      todos.setMany([
        ['todo:a', {}],
        ['todo:b', value],
      ]),
    batch: (todos) =>
      todos.batch([
        { key: 'todo:a', value: {} },
        { key: 'todo:b', value },
      ]),
  };

  test.each(Object.entries(writes))('makes %s fail, and nothing is written', async (_name, write) => {
    const todos = peer.bucket('default', { schema });
    await todos.clear({ prefix: 'todo:' });
    await expect(write(todos)).rejects.toMatchObject({
      code: 'VALUE_INVALID',
      message: expect.stringMatching(/"todo:b" .* \$\.due/),
      hint: expect.stringContaining('z.coerce.date()'),
    });
    expect(await todos.entries({ prefix: 'todo:' }).toArray()).toEqual([]);
  });
});

test('a bucket with a schema refuses the writes whose result the peer computes', async () => {
  const refused = { code: 'ARGUMENT_INVALID', hint: expect.stringContaining('without the schema') };
  const pairs = peer.bucket('tags', { schema: z.array(z.string()).length(2) });
  await peer.sadd('pair', ['a', 'b'], { bucket: 'tags' });
  await expect(pairs.sadd('pair', 'c')).rejects.toMatchObject(refused);
  await expect(pairs.srem('pair', 'a')).rejects.toMatchObject(refused);
  await expect(pairs.incr('pair')).rejects.toMatchObject(refused);
  expect(await pairs.get('pair')).toEqual(['a', 'b']);
});
