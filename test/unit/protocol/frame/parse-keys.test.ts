import { expect, test } from '@jest/globals';
import fc from '../../../tools/properties.ts';
import { parseKeys } from '../../../../src/protocol/frame/parse-keys.ts';

test('parses keys that resemble the syntax of their list', async () => {
  const key = fc.constantFrom('a', ',', ',,', '[', ']', '"', '","', '\\', 'é', '\n', '', 'a'.repeat(13));
  await fc.assert(
    fc.property(fc.array(key, { maxLength: 4 }), (keys) => {
      expect(parseKeys(JSON.stringify(keys))).toEqual(keys);
    }),
    { examples: [[[',', ',', ',']], [['a', ',', 'b']]] },
  );
});

test.each(['["a""b"]', '["a",]', '["a\n"]', '["a\\"]', '["a"]x'])('rejects %j', (json) => {
  expect(() => parseKeys(json)).toThrow();
});
