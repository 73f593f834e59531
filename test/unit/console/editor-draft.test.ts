import { expect, test } from '@jest/globals';
import { describeKind, toEditable } from '../../../console/data/editor-draft.ts';

test.each([
  ['Lyon', '{"a":1}', 'JSON'],
  ['Lyon', '[draft', 'text'],
  ['01000', '69001', 'text'],
  ['{"a":1}', '{"a":2}', 'text'],
])('over the text %s, the input %s is %s', (stored, text, kind) => {
  expect(describeKind({ ...toEditable(JSON.stringify(stored)), text })).toBe(kind);
});
