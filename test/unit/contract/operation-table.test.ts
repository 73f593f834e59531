/** The compiler requires a row for each operation. These tests compare the rows with the definitions. */
import { expect, test } from '@jest/globals';
import { findTraits, namesKeys, OPERATION_TABLE } from '../../../src/contract/operations/operation-table.ts';
import { findOperation } from '../../../src/services/dispatcher.ts';

const ROWS = Object.entries(OPERATION_TABLE).map(([name, traits]) => ({ ...findOperation(name), traits }));

test('the client repeats no operation as a read that needs write access', () => {
  const reads = ROWS.filter(({ traits }) => !traits.isWrite);
  const privileged = reads.filter(({ access }) => access === 'write');
  // `checkRestore` only tests whether the caller could restore.
  expect(privileged.map(({ name }) => name)).toEqual(['checkRestore']);
});

test('the client orders each operation by the keys that the peer authorizes', () => {
  const keyed = ROWS.filter(({ resource }) => ['key', 'content', 'keyList'].includes(resource));
  const unordered = keyed.filter(({ traits }) => !namesKeys(traits));
  // `explain` describes the copy of one peer.
  expect(unordered.map(({ name }) => name)).toEqual(['explain']);
});

test('tracing looks for the options right after the arguments', () => {
  const traced = ROWS.filter(({ traits }) => traits.optionsAt !== undefined);
  const misplaced = traced.filter(({ traits, args }) => traits.optionsAt !== args.length);
  expect(misplaced.map(({ name }) => name)).toEqual([]);
});

test('a bucket handle adds only an option that the operation declares', () => {
  const undeclared = ROWS.filter(({ traits: { defaults }, options }) => {
    return defaults !== undefined && !((defaults === 'visible' ? 'acks' : defaults) in options);
  });
  expect(undeclared.map(({ name }) => name)).toEqual([]);
});

test.each(['constructor', '__proto__', 7])('%s is not an operation', (name) => {
  expect(findTraits(name)).toBeUndefined();
});
