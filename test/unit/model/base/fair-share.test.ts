import { describe, expect, test } from '@jest/globals';
import { FairShare, toGroupedCaller } from '../../../../src/model/base/fair-share.ts';

function fill(shares: FairShare, caller: string | undefined): number {
  let count = 0;
  while (shares.hasRoom(caller, 1)) {
    shares.charge(caller, 1);
    count++;
  }
  return count;
}

describe('FairShare', () => {
  test('lets each caller use half of the free capacity, and lets an unidentified caller use all of it', () => {
    const shares = new FairShare(100);
    expect(fill(shares, 'a')).toBe(50);
    expect(fill(shares, 'b')).toBe(25);
    expect(fill(shares, undefined)).toBe(25);
    expect(shares.total).toBe(100);
  });

  test('makes released usage available again', () => {
    const shares = new FairShare(100);
    const used = fill(shares, 'a');
    shares.charge('a', -used);
    expect(shares.total).toBe(0);
    expect(shares.getUsage('a')).toBe(0);
    expect(fill(shares, 'b')).toBe(50);
  });

  test('reduces the capacity left for other callers by at most maxCharge per caller', () => {
    const shares = new FairShare(100, 50);
    shares.charge('a', 200);
    expect(fill(shares, 'a')).toBe(0);
    expect(fill(shares, 'b')).toBe(25);
    expect(shares.total).toBe(225);
  });
});

test('a group gets the share of one caller, and none of its callers gets all of that', () => {
  const share = new FairShare(900);
  const fill = (caller: string): number => {
    while (share.hasRoom(caller, 1)) share.charge(caller, 1);
    return share.getUsage(caller);
  };
  expect(fill(toGroupedCaller('jwt', 'ann'))).toBe(300);
  expect(fill(toGroupedCaller('jwt', 'bob'))).toBe(100);
  for (let i = 0; i < 100; i++) fill(toGroupedCaller('jwt', `invented${i}`));
  expect(fill('jwt')).toBe(450);
  expect(fill('other')).toBe(225);
});

test('maxCharge applies to a group as a whole', () => {
  const shares = new FairShare(100, 50);
  for (const caller of ['ann', 'bob', 'eve']) shares.charge(toGroupedCaller('jwt', caller), 40);
  expect(fill(shares, 'backend')).toBe(25);
});
