import { expect, test } from '@jest/globals';
import type { PeerId } from '../../../../src/model/base/ids.ts';
import { Random } from '../../../../src/model/base/random.ts';
import { Catalog } from '../../../../src/model/placement/catalog.ts';
import type { BucketDefinition, CatalogStatement } from '../../../../src/model/placement/statements.ts';

const ref = { name: 'orders', id: 'abc000' };
const first: BucketDefinition = {
  kind: 'define',
  ...ref,
  revision: 1,
  createdAt: 0,
  policy: 'lww',
  on: ['shop=lyon'],
  initialHolder: 'peer-one-peer-one-001' as PeerId,
  epoch: 1,
};
const second = { ...first, revision: 2, on: ['shop=paris'] };

test.each<[title: string, statements: CatalogStatement[], expected: BucketDefinition[]]>([
  ['the highest revision wins', [first, second], [second]],
  ['a delete wins', [first, second, { kind: 'delete', ...ref }], []],
])('%s, in any order', (_, statements, expected) => {
  const random = Random.fromNumber(1);
  for (let i = 0; i < 30; i++) {
    random.shuffle(statements);
    const catalog = new Catalog();
    for (const statement of statements) catalog.add(statement);
    expect(catalog.list()).toEqual(expected);
    expect(catalog.find(ref.name)).toEqual(expected);
  }
});
