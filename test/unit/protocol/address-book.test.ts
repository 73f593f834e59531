import { describe, expect, test } from '@jest/globals';
import type { PeerId } from '../../../src/model/base/ids.ts';
import { Random } from '../../../src/model/base/random.ts';
import {
  AddressBook,
  type AddressBookOptions,
  type AddressRecord,
  type KnownAddress,
} from '../../../src/protocol/address-book.ts';

const OPTIONS: AddressBookOptions = { ownUrl: 'http://self:1', capacity: 5, backoffMs: [200, 5000] };
const peer = (letter: string): PeerId => letter.repeat(21) as PeerId;
const url = (name: string): string => `http://${name}:1`;
const noneLinked = (): boolean => false;

function createBook(
  configured: readonly string[],
  stored: readonly AddressRecord[] = [],
  options: Partial<AddressBookOptions> = {},
): AddressBook {
  return new AddressBook(configured.map(url), stored, { ...OPTIONS, ...options }, Random.fromNumber(1));
}

const urls = (addresses: Iterable<KnownAddress>): string[] => [...addresses].map(({ record }) => record.url);
/** Returns the addresses that may be dialled at this time. */
const due = (book: AddressBook, now: number, isLinked: (id: PeerId) => boolean = noneLinked): string[] =>
  urls([...book.idle(isLinked)].filter(({ dueAt }) => dueAt <= now));
const nextDueAt = (book: AddressBook): number => {
  const dueTimes = Array.from(book.idle(noneLinked), ({ dueAt }) => dueAt);
  return Math.min(...dueTimes);
};

const activeUrls = (book: AddressBook): string[] => urls(book.active()).sort();

/** Returns the address book after a restart with this config. */
function restarted(book: AddressBook, configured: readonly string[] = []): AddressBook {
  return createBook(configured, book.takeChanges() ?? []);
}

describe('dialling', () => {
  test("every address except the peer's own can be dialled immediately", () => {
    const book = createBook(['a', 'b', 'self']);
    expect(due(book, 0)).toEqual([url('a'), url('b')]);
    expect(nextDueAt(book)).toBe(0);
  });

  test('skips an address while it is being dialled or its peer is linked', () => {
    const book = createBook(['a', 'b']);
    book.dialStarted(url('a'));
    book.dialSucceeded(url('b'), peer('b'), 'b');
    expect(due(book, 0, (id) => id === peer('b'))).toEqual([]);
    expect(due(book, 0)).toEqual([url('b')]);
  });

  test('the backoff grows with each failure, with jitter and within its limits', () => {
    // One row per seed, with the pause after each of 12 consecutive failures.
    const pauses = Array.from({ length: 40 }, (_, seed) => {
      const book = new AddressBook([url('a')], [], OPTIONS, Random.fromNumber(seed));
      return Array.from({ length: 12 }, () => {
        book.dialFailed(url('a'), 1000);
        return nextDueAt(book) - 1000;
      });
    });
    for (let failure = 0; failure < 12; failure++) {
      const bound = Math.min(5000, 200 * 2 ** (failure + 1));
      const column = pauses.map((row) => row[failure] as number);
      for (const pause of column) {
        expect(pause).toBeGreaterThanOrEqual(Math.max(100, bound / 4));
        expect(pause).toBeLessThanOrEqual(bound);
      }
      expect(new Set(column).size).toBeGreaterThan(20);
    }
  });

  test('a success resets the backoff', () => {
    const book = createBook(['a']);
    for (let i = 0; i < 10; i++) book.dialFailed(url('a'), 0);
    book.dialSucceeded(url('a'), peer('a'), 'a');
    const wasRejected = false;
    book.onLinkLost(peer('a'), 0, wasRejected);
    expect(nextDueAt(book)).toBeLessThanOrEqual(400);
    book.dialFailed(url('a'), 0);
    expect(book.get(url('a'))?.failures).toBe(1);
  });

  test('a rejection sets the maximum backoff for all addresses of that peer', () => {
    const book = createBook(['a', 'alias', 'b']);
    for (const name of ['a', 'alias']) book.dialSucceeded(url(name), peer('a'), 'a');
    const wasRejected = true;
    book.onLinkLost(peer('a'), 0, wasRejected);
    const shortestPauseMs = 5000 / 4;
    expect(due(book, shortestPauseMs - 1)).toEqual([url('b')]);
    expect(due(book, 5000)).toEqual([url('a'), url('alias'), url('b')]);
  });

  test('never redials an address that leads to this peer', () => {
    const book = createBook(['localhost']);
    book.dialStarted(url('localhost'));
    book.markSelf(url('localhost'));
    book.dialFailed(url('localhost'), 0);
    expect(due(book, 1e9)).toEqual([]);
    expect(activeUrls(book)).toEqual([]);
  });
});

describe('persistence', () => {
  test('stores the peer found at an address, and only when it changes', () => {
    const book = createBook(['a']);
    expect(book.takeChanges()).toBeUndefined();
    book.dialSucceeded(url('a'), peer('a'), 'first');
    expect(book.takeChanges()).toEqual([{ url: url('a'), source: 'config', id: peer('a'), name: 'first' }]);
    book.dialSucceeded(url('a'), peer('a'), 'first');
    expect(book.takeChanges()).toBeUndefined();
    book.dialSucceeded(url('a'), peer('b'), 'second');
    expect(book.takeChanges()?.[0]?.id).toBe(peer('b'));
  });

  test('forgets an address that was removed from the config, but keeps an added address', () => {
    const book = createBook(['a']);
    book.add(url('b'));
    book.dialSucceeded(url('a'), peer('a'), 'a');
    expect(activeUrls(restarted(book))).toEqual([url('b')]);
  });

  test('a learned address keeps its peer id when the address is added to the config', () => {
    const book = createBook([]);
    book.learn(url('a'), peer('a'), 'a');
    const next = restarted(book, ['a']);
    expect(next.get(url('a'))?.record).toEqual({ url: url('a'), source: 'config', id: peer('a'), name: 'a' });
  });
});

describe('removing a peer', () => {
  test('blocks its address and id until it is added again, even after a restart and even if it is configured', () => {
    const book = createBook(['a', 'alias']);
    for (const name of ['a', 'alias']) book.dialSucceeded(url(name), peer('a'), 'a');
    book.remove([url('a')], peer('a'));
    const next = restarted(book, ['a', 'alias']);
    expect(activeUrls(next)).toEqual([]);
    expect(next.isRemoved(url('a'), peer('z'), 'a')).toBe(true);
    expect(next.isRemoved(url('a'), peer('z'), 'z')).toBe(false);
    expect(next.isRemoved(url('elsewhere'), peer('a'))).toBe(true);
    expect(next.isRemoved(null, peer('z'))).toBe(false);
    next.add(url('a'));
    expect(activeUrls(next)).toEqual([url('a')]);
    expect(next.isRemoved(url('alias'), peer('a'))).toBe(false);
    expect(activeUrls(restarted(next))).toEqual([url('a')]);
  });

  test('blocks a peer without an address by its id', () => {
    const book = createBook([]);
    book.remove([], peer('a'));
    const next = restarted(book);
    expect(next.isRemoved(null, peer('a'))).toBe(true);
    expect(due(next, 0)).toEqual([]);
  });

  test('gossip does not restore a removed peer', () => {
    const book = createBook(['a']);
    book.dialSucceeded(url('a'), peer('a'), 'a');
    book.remove([url('a')], peer('a'));
    expect(book.learn(url('a'), peer('z'), 'z')).toBe(false);
    expect(book.learn(url('new'), peer('a'), 'a')).toBe(false);
    expect(activeUrls(book)).toEqual([]);
  });

  test('blocks the peer id of a removed address as soon as that id is known', () => {
    const book = createBook(['a']);
    book.dialStarted(url('a'));
    book.remove([url('a')], undefined);
    book.identify(url('a'), peer('a'), 'a');
    expect(restarted(book).isRemoved(url('other'), peer('a'))).toBe(true);
  });

  test('removing a peer also cancels an earlier addition of its address that has not been reached yet', () => {
    const book = createBook([]);
    book.add(url('a'));
    book.remove([url('a')], undefined);
    expect(book.identify(url('a'), peer('a'), 'a')).toBe(false);
    expect(book.isRemoved(null, peer('a'))).toBe(true);
  });

  test('manually adding an address readmits the peer once, even after a restart, but configuring one does not', () => {
    const book = createBook(['b']);
    book.remove([], peer('a'));
    book.identify(url('b'), peer('a'), 'a');
    expect(book.isRemoved(null, peer('a'))).toBe(true);
    book.add(url('c'));
    const later = restarted(book);
    expect(later.identify(url('c'), peer('a'), 'a')).toBe(true);
    expect(later.isRemoved(null, peer('a'))).toBe(false);
    expect(restarted(later).identify(url('c'), peer('a'), 'a')).toBe(false);
  });
});

describe('adding', () => {
  test('makes an address ready to dial immediately, however often it has failed', () => {
    const book = createBook(['a']);
    for (let i = 0; i < 9; i++) book.dialFailed(url('a'), 0);
    book.add(url('a'));
    expect(due(book, 0)).toEqual([url('a')]);
    expect(book.get(url('a'))?.record.source).toBe('config');
  });

  test('does not start a second attempt while one is in progress', () => {
    const book = createBook(['a']);
    book.dialStarted(url('a'));
    book.add(url('a'));
    expect(due(book, 1e9)).toEqual([]);
    book.remove([url('a')], undefined);
    book.add(url('a'));
    expect(due(book, 1e9)).toEqual([]);
  });
});

describe('gossiped addresses', () => {
  test('are reported as new only once', () => {
    const book = createBook([]);
    expect(book.learn(url('a'), peer('a'), 'a')).toBe(true);
    expect(book.learn(url('a'), peer('a'), 'a')).toBe(false);
  });

  test('cannot assign a peer id to a configured address, because a false id could stop it from being dialled', () => {
    const book = createBook(['a']);
    expect(book.learn(url('a'), peer('linked'), 'a')).toBe(false);
    expect(due(book, 0, (id) => id === peer('linked'))).toEqual([url('a')]);
  });

  test('never exceed the capacity, and never evict configured or manually added addresses', () => {
    const book = createBook(['a', 'b'], [], { capacity: 5 });
    book.add(url('c'));
    for (const name of ['a', 'b', 'c']) book.dialFailed(url(name), 0);
    for (let i = 0; i < 100; i++) book.learn(url(`fake-${i}`), peer('f'), 'fake');
    expect(activeUrls(book)).toHaveLength(5);
    expect(activeUrls(book)).toEqual(expect.arrayContaining([url('a'), url('b'), url('c')]));
  });

  test('evict an unverified address when the book is full', () => {
    const book = createBook([], [], { capacity: 3 });
    for (const name of ['a', 'b', 'c']) book.learn(url(name), peer(name), name);
    book.dialSucceeded(url('a'), peer('a'), 'a');
    book.dialStarted(url('b'));
    expect(book.learn(url('d'), peer('d'), 'd')).toBe(true);
    expect(activeUrls(book)).toEqual([url('a'), url('b'), url('d')]);
  });
});

test('removals never fill the address book, and that of a configured address stays', () => {
  const book = createBook(['seed']);
  book.remove([url('seed')], undefined);
  for (const letter of 'abcdefgh') {
    expect(book.learn(url(letter), peer(letter), letter)).toBe(true);
    book.remove([], peer(letter));
  }
  expect(book.isRemoved(url('seed'), peer('z'))).toBe(true);
  expect(book.isRemoved(null, peer('h'))).toBe(true);
  expect(book.isRemoved(null, peer('a'))).toBe(false);
});
