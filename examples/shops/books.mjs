// The data model of a chain of coffee shops. This is the file to copy: each function works at a site that is cut off.
import { randomUUIDv7 } from 'node:crypto';

/** @typedef {import('rumeur').Database} Database */
/** @typedef {{ name: string, price: number }} Product */
/** @typedef {{ product: string, price: number, customer?: string }} Order */

const ORDER_RETENTION_MS = 90 * 24 * 3_600_000;
const CENTS_PER_POINT = 100;

const CATALOGUE = { bucket: 'catalogue' };
const STOCK = { bucket: 'stock' };
const POINTS = { bucket: 'points' };
const ordersOf = (/** @type {string} */ shop) => ({ bucket: `orders-${shop}` });

/** Every site holds the catalogue and the totals. A shop shares its orders only with the head office.
 * @param {Database} office @param {readonly string[]} shops */
export async function createBuckets(office, shops) {
  await office.createBucket(CATALOGUE.bucket, { policy: 'record' });
  await office.createBucket(STOCK.bucket, { policy: 'counter' });
  await office.createBucket(POINTS.bucket, { policy: 'counter' });
  for (const shop of shops) {
    const on = [`shop=${shop}`, 'role=office'];
    await office.createBucket(ordersOf(shop).bucket, { policy: 'record', on, ttlMs: ORDER_RETENTION_MS });
  }
}

/** @param {Database} db @param {string} id @param {Product} product */
export const addProduct = (db, id, product) => db.set(id, product, CATALOGUE);

/** Changes of different fields merge. @param {Database} db @param {string} id @param {Partial<Product>} fields */
export const editProduct = (db, id, fields) => db.patch(id, fields, CATALOGUE);

/** @param {Database} db @param {string} shop @param {string} product @param {number} quantity */
export const deliver = (db, shop, product, quantity) => db.incr(`${shop}/${product}`, quantity, STOCK);

/** Stores the order, the stock and the points together or not at all. Returns the price.
 * @param {Database} db @param {string} shop @param {string} product @param {string} [customer] */
export async function sell(db, shop, product, customer) {
  const found = /** @type {Product | undefined} */ (await db.get(product, CATALOGUE));
  if (!found) throw new Error(`the catalogue has no product "${product}"`);
  const { price } = found;
  const tags = customer ? [`customer:${customer}`] : [];
  const sale = db.atomic();
  sale.set(randomUUIDv7(), { product, price, customer }, { ...ordersOf(shop), tags });
  sale.incr(`${shop}/${product}`, -1, STOCK);
  if (customer) sale.incr(`${customer}/points`, Math.floor(price / CENTS_PER_POINT), POINTS);
  await sale.commit();
  return price;
}

/** Also removes what a shop that is cut off has stored until now, as soon as its line is back.
 * @param {Database} office @param {readonly string[]} shops @param {string} customer */
export async function eraseCustomer(office, shops, customer) {
  for (const shop of shops) await office.invalidate({ tag: `customer:${customer}`, ...ordersOf(shop) });
  await office.clear({ prefix: `${customer}/`, ...POINTS });
}

/** @param {Database} db @param {readonly string[]} shops those whose orders this site holds */
export async function readBooks(db, shops) {
  const countOrders = async (/** @type {string} */ shop) => ({
    key: shop,
    value: await db.count(ordersOf(shop)),
  });
  return {
    catalogue: await db.entries(CATALOGUE).toArray(),
    orders: await Promise.all(shops.map(countOrders)),
    stock: await db.entries(STOCK).toArray(),
    points: await db.entries(POINTS).toArray(),
  };
}
