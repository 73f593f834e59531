import * as z from 'zod';
import type { Database } from '../../src/index.ts';
import type { LocalBucket } from '../../src/local/index.ts';

interface Product {
  name: string;
  price: number;
  note?: string | null;
  addedAt: Date;
}

declare const db: Database;
declare const local: LocalBucket<Product>;

export async function checkFieldsAgainstTheBucket(): Promise<void> {
  const products = db.bucket<Product>('products');
  await products.patch('key', { price: 5, note: null, addedAt: new Date() });
  await products.patch('key', {}, { remove: ['note'] });
  await local.patch('key', { price: 5 }, { remove: ['note'] });
  // @ts-expect-error The field has another type.
  await products.patch('key', { price: '5' });
  // @ts-expect-error The field is unknown.
  await products.patch('key', { prise: 5 });
  // @ts-expect-error The field is required.
  await products.patch('key', {}, { remove: ['name'] });
  // @ts-expect-error The field has another type.
  await local.patch('key', { price: '5' });
  // @ts-expect-error A number has no fields.
  await db.bucket<number>('counts').patch('key', {});
  await db.bucket<Record<string, number>>('maps').patch('key', { a: 1 }, { remove: ['b'] });
}

export async function checkFieldsAgainstTheSchema(): Promise<void> {
  const schema = z.object({ name: z.string(), stock: z.number().default(0) });
  const products = db.bucket('products', { schema });
  await products.patch('key', { name: 'Tea' }, { remove: ['stock'] });
  // @ts-expect-error The field has another type.
  await products.patch('key', { stock: 'many' });
}

export async function acceptAnyFieldsWithoutAType(
  fields: Partial<Product>,
  json: Record<string, unknown>,
): Promise<void> {
  await db.patch('key', fields, { remove: ['any'] });
  await db.patch('key', json);
  await db.patch<Product>('key', { price: 5 });
  await db.bucket('plain').patch('key', { at: new Date() }, { remove: ['any'] });
  await db.atomic().patch('key', fields).incr('key', -1, { min: 0 }).commit();
  // @ts-expect-error The field has another type.
  await db.patch<Product>('key', { price: '5' });
  // @ts-expect-error JSON cannot represent a map.
  await db.patch('key', { map: new Map() });
  // @ts-expect-error A string has no fields.
  await db.patch('key', 'text');
}
