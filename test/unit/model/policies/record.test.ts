import { describe, expect, test } from '@jest/globals';
import type { WriterId } from '../../../../src/model/base/ids.ts';
import { Random } from '../../../../src/model/base/random.ts';
import type { Cell } from '../../../../src/model/cell.ts';
import { type Entry, sealEntry } from '../../../../src/model/entry.ts';
import { record } from '../../../../src/model/policies/record.ts';
import { readState } from '../../../../src/model/policies/record-codec.ts';
import { includesState, type RecordState } from '../../../../src/model/policies/record-state.ts';
import { MIN_KEPT_REMOVALS } from '../../../../src/model/policies/record-writes.ts';
import { maxStamp, nextStamp, STAMP_ZERO } from '../../../../src/model/timestamp.ts';
import { filterVisible } from '../../../../src/model/ttl.ts';
import { VersionVector } from '../../../../src/model/vector/version-vector.ts';
import type { LocalOp, PutOp } from '../../../../src/model/write-op.ts';
import fc, { scaleRuns } from '../../../tools/properties.ts';
import { type Fields, RecordHistory } from '../../../tools/record-history.ts';
import { fold, listDots } from './world.ts';

const key = 'key';
const START = 1_800_000_000_000;
const RETENTION_MS = 1_000_000;
let now = START;

/** One peer's copy of one key. */
class Site {
  cell: Cell = [];
  readonly #writerId: WriterId;
  #seq = 0;
  #clock = STAMP_ZERO;

  constructor(name: string) {
    this.#writerId = name.padStart(21, '0') as WriterId;
  }

  get visible(): Cell {
    return filterVisible(record.resolve(this.cell), () => now);
  }

  read(): Fields | undefined {
    const [entry] = this.visible;
    return entry && (JSON.parse(entry.value as string) as Fields);
  }

  write(op: LocalOp, elapsedMs = 1): Entry {
    now += elapsedMs;
    const stamp = nextStamp(this.#clock, now);
    const records = { stamp, retentionMs: RETENTION_MS, findRemovedUpTo: () => STAMP_ZERO };
    const writerId = this.#writerId;
    const writer = { writerId, firstSeq: 1, vector: new VersionVector(), droppedUpTo: STAMP_ZERO, records };
    const content = record.prepare(this.cell, op, writer, this.visible);
    if (!content) throw new Error('the op wrote nothing');
    const entry = sealEntry({ key, writerId, seq: ++this.#seq, stamp, ...content });
    this.receive(entry);
    return entry;
  }

  set(value: object, options: Partial<PutOp> = {}): Entry {
    return this.write({ key, value: JSON.stringify(value), ...options });
  }

  patch(fields: object, elapsedMs = 1, maxBytes = Infinity): Entry {
    const toText = (value: unknown): string | null => (value === undefined ? null : JSON.stringify(value));
    const patch = Object.entries(fields).map(([name, value]) => [name, toText(value)] as const);
    return this.write({ key, patch, maxBytes }, elapsedMs);
  }

  receive(...entries: Entry[]): void {
    for (const { stamp } of entries) this.#clock = maxStamp(this.#clock, stamp);
    this.cell = fold(record, entries, this.cell);
  }
}

const createSites = (): [Site, Site, Site] => [new Site('a'), new Site('b'), new Site('c')];

function shuffle<T>(items: readonly T[], random: Random): T[] {
  const rest = [...items];
  return items.flatMap(() => rest.splice(random.integer(0, rest.length - 1), 1));
}

/** Sites write, merge and receive any earlier write at random. Returns the writes. */
function runSites(
  sites: readonly Site[],
  random: Random,
  write: (site: Site) => Entry,
  check?: (site: Site) => void,
): Entry[] {
  const log: Entry[] = [];
  for (let step = 0; step < 50; step++) {
    const site = random.pick(sites) as Site;
    const merge = record.findMergeOp?.(site.cell);
    const choice = random.float();
    if (choice < 0.55 && log.length > 0) {
      site.receive(random.pick(log.slice(-random.integer(1, 12))) as Entry);
    } else {
      log.push(merge && choice < 0.7 ? site.write(merge) : write(site));
      if (site.cell.length !== 1) throw new Error('a write has left an entry that its writer had');
    }
    check?.(site);
  }
  return log;
}

const forEachSeed = (run: (random: Random) => void) =>
  fc.assert(
    fc.property(fc.nat(), (seed) => run(Random.fromNumber(seed))),
    { numRuns: scaleRuns(400), endOnFailure: true },
  );

describe('for random histories', () => {
  /** Few values, short TTLs, many removals and a clock that often repeats its time provoke ties. */
  function writeAnything(site: Site, random: Random): Entry {
    const elapsedMs = random.pick([0, 0, 1, 3, RETENTION_MS]) as number;
    const name = random.pick(['a', 'b', 'c "d"']) as string;
    const value = random.integer(0, 1);
    const expiry = random.float() < 0.3 ? { expiresAt: now + elapsedMs + 4 } : {};
    const choice = random.integer(0, 9);
    if (choice === 0) return site.write({ key, value: null }, elapsedMs);
    if (choice <= 3 || !site.read()) {
      const tags = value === 0 ? {} : { tags: [name] };
      return site.write({ key, value: JSON.stringify({ [name]: value }), ...expiry, ...tags }, elapsedMs);
    }
    if (choice === 4) return site.write({ key, touch: true, ...expiry }, 0);
    const isSmall = choice > 5 || random.float() < 0.7;
    if (isSmall) return site.patch({ [name]: value, b: random.pick([undefined, [{}]]) }, 0);
    const removals = Array.from({ length: MIN_KEPT_REMOVALS }, (_, i) => [`${now} ${i}`, undefined]);
    return site.patch(Object.fromEntries(removals) as object, 0);
  }

  test('every order and repetition of the writes leaves the same entries', () =>
    forEachSeed((random) => {
      const log = runSites(createSites(), random, (site) => writeAnything(site, random));
      const expected = listDots(fold(record, log));
      expect(listDots(fold(record, log.toReversed()))).toEqual(expected);
      expect(listDots(fold(record, shuffle([...log, ...log], random)))).toEqual(expected);
    }));

  test('a write includes the state that it replaces, and a merge changes nothing that readers see', () =>
    forEachSeed((random) => {
      const describeCell = (cell: Cell) =>
        record.resolve(cell).map(({ value, meta }) => value && { value, meta });
      const sites = createSites();
      const log = runSites(sites, random, (site) => {
        const before = site.cell.map((entry) => readState(entry) as RecordState);
        const entry = writeAnything(site, random);
        expect(before.every((state) => includesState(readState(entry) as RecordState, state))).toBe(true);
        return entry;
      });
      const [site] = sites;
      site.receive(...log);
      const before = describeCell(site.cell);
      const merge = record.findMergeOp?.(site.cell);
      if (merge) site.write(merge);
      expect(describeCell(site.cell)).toEqual(before);
    }));

  test('no part of a deleted record shows, and without deletes the last change of each field wins', () =>
    forEachSeed((random) => {
      const sites = createSites();
      const history = new RecordHistory(key, random);
      const runAndHeal = (): void => {
        const write = (site: Site): Entry => site.write(history.draw(site.read()));
        const log = runSites(sites, random, write, (site) => history.expectWhole(site.read()));
        for (const site of sites) {
          site.receive(...shuffle(log, random));
          history.expectFinal(site.read());
        }
      };
      runAndHeal();
      history.stopDeleting(sites[0].read());
      runAndHeal();
    }));
});

test('a set after a delete survives when the deleted record has been merged with a later creation', () => {
  const [office, shop, depot] = createSites();
  const first = office.set({ old: 1 });
  const tombstone = office.write({ key, value: null });
  const again = office.set({ fresh: 1 });
  shop.set({ other: 1 });
  shop.receive(first);
  depot.receive(tombstone, shop.patch({ both: 1 }));
  office.receive(depot.write(record.findMergeOp?.(depot.cell) as LocalOp), again);
  expect(office.read()).toEqual({ fresh: 1 });
});

test('a delete of one of two merged creations leaves the same entries in any order', () => {
  const [office, shop] = createSites();
  const first = office.set({ old: 1 });
  office.write({ key, value: null });
  const second = shop.set({ other: 1 });
  shop.receive(first);
  const merged = shop.patch({ both: 1 });
  const again = office.set({ fresh: 1 });
  expect(listDots(fold(record, [merged, again, second]))).toEqual(
    listDots(fold(record, [second, merged, again])),
  );
});

test('the fields of one write win together, even against a write of the same millisecond', () => {
  const [a, b] = createSites();
  b.receive(a.set({ x: 0, y: 0 }));
  now++;
  a.patch({ x: 1, y: 2 }, 0);
  a.receive(b.patch({ x: 2, y: 1 }, 0));
  expect(a.read()).toEqual({ x: 2, y: 1 });
});

test.each([
  ['knew it', true],
  ['never received it', false],
])('no field of an expired record returns in a new one whose writer %s', (_name, knows) => {
  const [office, shop] = createSites();
  const old = shop.set({ old: 1 }, { expiresAt: now + 10 });
  if (knows) office.receive(old);
  const late = shop.patch({ late: 1 });
  now += 20;
  office.set({ fresh: 1 });
  office.receive(late);
  expect(office.read()).toEqual({ fresh: 1 });
});

test('the TTL and the tags merge like fields', () => {
  const [a, b, c] = createSites();
  const created = a.set({ x: 0 }, { expiresAt: now + 10, tags: ['old'] });
  b.receive(created);
  c.receive(created);
  const expiresAt = now + 1000;
  a.write({ key, touch: true, expiresAt });
  a.receive(
    b.set({ x: 0 }, { expiresAt: created.meta?.expiresAt as number, tags: ['new'] }),
    c.patch({ x: 1 }),
  );
  now += 100;
  expect(a.read()).toEqual({ x: 1 });
  expect(a.visible[0]?.meta).toEqual({ expiresAt, tags: ['new'] });
});

test('the version changes when an older write changes the object', () => {
  const [a, b] = createSites();
  b.receive(a.set({ x: 0 }));
  const older = b.patch({ y: 1 });
  a.patch({ x: 1 });
  const before = listDots(a.visible);
  a.receive(older);
  expect(listDots(a.visible)).not.toEqual(before);
});

test('a patch of any text equals the same change of the parsed object', () => {
  const name = fc.oneof(fc.constantFrom('a', 'b', '"', '\\', '\n', ',', 'a b'), fc.string({ maxLength: 3 }));
  const object = fc.dictionary(name, fc.jsonValue({ maxDepth: 2 }), { maxKeys: 5, noNullPrototype: true });
  const changes = fc.dictionary(name, fc.option(fc.jsonValue({ maxDepth: 2 }), { nil: undefined }), {
    maxKeys: 3,
  });
  return fc.assert(
    fc.property(object, fc.array(changes, { maxLength: 4 }), (initial, patches) => {
      const [site] = createSites();
      site.write({ key, value: JSON.stringify(initial, undefined, 1) });
      for (const fields of patches) site.patch(fields);
      expect(site.read()).toEqual(JSON.parse(JSON.stringify(Object.assign({}, initial, ...patches))));
    }),
  );
});

test('a record that a merge has made too large can shrink, but not grow', () => {
  const [a, b] = createSites();
  a.set({ x: 'x'.repeat(40), n: 10 });
  a.receive(b.set({ y: 'y'.repeat(40) }));
  expect(() => a.patch({ n: 100 }, 1, 60)).toThrow(expect.objectContaining({ code: 'TOO_LARGE' }));
  a.patch({ n: undefined }, 1, 60);
  expect(Object.keys(a.read() ?? {})).toEqual(['x', 'y']);
});

test('a record forgets old removals, and a stale copy brings back none of those fields', () => {
  const [site, stale] = createSites();
  stale.receive(site.set({ line0: 1, kept: 1 }));
  const sizes = Array.from({ length: 4 * MIN_KEPT_REMOVALS }, (_, i) => {
    const entry = site.patch({ [`line${i}`]: undefined, [`line${i + 1}`]: 1 }, RETENTION_MS / 10);
    return entry.value?.length ?? 0;
  });
  expect(sizes.at(-1)).toBeLessThan(1.2 * (sizes[2 * MIN_KEPT_REMOVALS] as number));
  site.receive(stale.patch({ kept: 2 }));
  expect(site.read()).toEqual({ kept: 2, [`line${sizes.length}`]: 1 });
});

test('the stored form stays readable', () => {
  now = START;
  const [a, b] = createSites();
  const tombstone = a.write({ key, value: null });
  b.receive(a.set({ x: 1, y: 2, z: 3 }, { tags: ['tag'] }));
  expect(tombstone.meta).toEqual({ deletes: '0mywpiww1000a' });
  expect(b.patch({ y: 4, z: undefined }, 1000).value).toBe(
    '0mywpiww2000a 20SKA;B2 ,xnu000b  a 1000a    {"z":"xnu000b"}\n{"x":1,"y":4}',
  );
});
