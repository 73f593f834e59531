import { expect, test } from '@jest/globals';
import { PatternIndex } from '../../../../src/model/base/pattern-index.ts';
import { createMatcher } from '../../../../src/model/base/wildcard-pattern.ts';
import fc from '../../../tools/properties.ts';

const text = fc.string({ unit: fc.constantFrom('a', 'b', '*'), maxLength: 5 });

test('the index finds each matching item once, and no deleted one', async () => {
  const items = fc.array(fc.record({ pattern: text, isDeleted: fc.boolean() }), { size: 'medium' });
  const property = fc.property(items, text, (all, topic) => {
    const index = new PatternIndex<(typeof all)[number]>();
    for (const item of all) index.add(item);
    for (const item of all.filter(({ isDeleted }) => isDeleted)) index.delete(item);
    const expected = all.filter(({ pattern, isDeleted }) => !isDeleted && createMatcher(pattern)(topic));
    const found = [...index.match(topic)].sort((a, b) => all.indexOf(a) - all.indexOf(b));
    expect(found).toEqual(expected);
  });
  await fc.assert(property);
});
