import { expect, test } from '@jest/globals';
import { createReadTest, type IndexRange } from '../../../../src/model/base/key-range.ts';

const PREPARED = 'b/1';

test.each<IndexRange>([{}, { prefix: 'b/' }, { from: 'b/1' }, { after: 'c', reverse: true }])(
  'a scan of %j conflicts with a prepared key in its range',
  (range) => {
    expect(createReadTest({ range })(PREPARED)).toBe(true);
  },
);

test.each<IndexRange>([{ prefix: 'a/' }, { prefix: 'c/' }, { to: 'b/1' }, { after: 'c' }])(
  'a scan of %j ignores a prepared key outside its range',
  (range) => {
    expect(createReadTest({ range })(PREPARED)).toBe(false);
  },
);
