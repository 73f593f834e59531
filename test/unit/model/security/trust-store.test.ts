import { beforeEach, expect, test } from '@jest/globals';
import { computeDigest } from '../../../../src/model/security/key-fingerprint.ts';
import type { TrustStore } from '../../../../src/model/security/trust-store.ts';
import { createTrustStore } from '../../../simulation/security/handshake.ts';

let a: TrustStore;
let b: TrustStore;
let c: TrustStore;
let d: TrustStore;

function receiveRecords(store: TrustStore, ...others: TrustStore[]): void {
  for (const { json } of others.flatMap(({ records }) => records)) store.add(json);
}

function introduce(store: TrustStore, other: TrustStore): void {
  store.declare({ kind: 'admit', subject: other.self, name: 'peer' });
  other.declare({ kind: 'admit', subject: store.self, name: 'peer' });
}

const evict = (by: TrustStore, target: TrustStore): unknown =>
  by.declare(by.state.buildEviction(target.self));
const listMembers = ({ state }: TrustStore): string[] =>
  Object.entries({ a, b, c, d })
    .filter(([, store]) => state.isTrusted(store.self))
    .map(([name]) => name);
const token = (name: string) =>
  ({
    kind: 'token',
    subject: computeDigest(name),
    name,
    grants: [] as string[],
    createdAt: 0,
    expiresAt: null,
  }) as const;

beforeEach(() => {
  a = createTrustStore('a');
  b = createTrustStore('b');
  c = createTrustStore('c');
  d = createTrustStore('d');
  introduce(a, b);
  introduce(b, c);
  for (const store of [a, b, c]) receiveRecords(store, a, b, c);
});

test('an attacker cannot keep an added key or token by evicting the stolen key that added it', () => {
  b.declare(token('known'));
  receiveRecords(a, b);
  evict(a, b);
  introduce(b, d);
  b.declare(token('hidden'));
  evict(b, b);
  receiveRecords(c, b, d, a);
  expect(listMembers(c)).toEqual(['a', 'c']);
  expect([...c.state.tokens.keys()]).toEqual([computeDigest('known')]);
});

test('two members of equal seniority that evict each other are both evicted', () => {
  evict(a, b);
  evict(b, a);
  receiveRecords(c, a, b);
  expect(listMembers(c)).toEqual(['c']);
});

test('ignores statements from a key that was never admitted', () => {
  d.declare({ kind: 'admit', subject: a.self, name: 'a' });
  d.declare(token('own'));
  evict(d, b);
  receiveRecords(a, d);
  expect(listMembers(a)).toEqual(['a', 'b', 'c']);
  expect(a.state.tokens.size).toBe(0);
});
