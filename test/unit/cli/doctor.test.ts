import { expect, test } from '@jest/globals';
import { formatFindings } from '../../../cli/commands/doctor.ts';
import { type Finding, report } from '../../../cli/doctor/findings.ts';

const createSlowDisks = (count: number): Finding[] =>
  Array.from({ length: count }, (_, i) => ({
    ...report('DISK_SLOW', `slow at n${i}`, 'move'),
    peer: `n${i}`,
  }));

test('prints the findings of a few peers in full', () => {
  expect(formatFindings(createSlowDisks(3)).match(/DISK_SLOW/g)).toHaveLength(3);
});

test('prints a finding of many peers once, with their names', () => {
  const text = formatFindings(createSlowDisks(4));
  expect(text.match(/DISK_SLOW/g)).toHaveLength(1);
  expect(text).toContain('also: n1, n2 and n3');
});

test('prints every finding that is not about one peer', () => {
  const limits = ['a', 'b', 'c', 'd'].map((table) => report('LIMIT_NEAR', table, 'raise it'));
  expect(formatFindings(limits).match(/LIMIT_NEAR/g)).toHaveLength(4);
});
