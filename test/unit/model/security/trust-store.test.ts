import { beforeEach, expect, test } from '@jest/globals';
import { computeDigest } from '../../../../src/model/security/keys.js';
import type { TrustStore } from '../../../../src/model/security/trust-store.js';
import { registerOf } from '../../../simulation/security/meeting.js';

let a: TrustStore, b: TrustStore, c: TrustStore, d: TrustStore;

function hear(one: TrustStore, ...others: TrustStore[]): void {
  for (const { json } of others.flatMap(({ records }) => records)) one.add(json);
}

function introduce(one: TrustStore, other: TrustStore): void {
  one.declare({ kind: 'admit', subject: other.self, name: 'peer' });
  other.declare({ kind: 'admit', subject: one.self, name: 'peer' });
}

const evict = (by: TrustStore, whom: TrustStore): void => by.declare(by.state.buildEviction(whom.self));
const membersAt = ({ state }: TrustStore): boolean[] => [a, b, c, d].map(({ self }) => state.isMember(self));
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
  [a, b, c, d] = [registerOf('a'), registerOf('b'), registerOf('c'), registerOf('d')];
  introduce(a, b);
  introduce(b, c);
  for (const one of [a, b, c]) hear(one, a, b, c);
});

test('a thief keeps neither a second key nor a token by evicting itself first', () => {
  b.declare(token('known'));
  hear(a, b);
  evict(a, b);
  introduce(b, d);
  b.declare(token('hidden'));
  evict(b, b);
  hear(c, b, d, a);
  expect(membersAt(c)).toEqual([true, false, true, false]);
  expect([...c.state.tokens.keys()]).toEqual([computeDigest('known')]);
});

test('two that evict each other are both out', () => {
  evict(a, b);
  evict(b, a);
  hear(c, a, b);
  expect(membersAt(c)).toEqual([false, false, true, false]);
});

test('what somebody signs who was never admitted counts for nothing', () => {
  d.declare({ kind: 'admit', subject: a.self, name: 'a' });
  d.declare(token('own'));
  evict(d, b);
  hear(a, d);
  expect([membersAt(a), a.state.tokens.size]).toEqual([[true, true, true, false], 0]);
});
