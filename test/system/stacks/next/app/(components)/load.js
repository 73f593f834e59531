import { cacheTag } from 'next/cache';
import { getDatabase } from '../../lib/db.mjs';
import { createRenderId } from '../../lib/render.js';

export async function load(tag) {
  'use cache';
  cacheTag(tag);
  const db = await getDatabase();
  await db.set(`rendered${tag}`, process.pid);
  return createRenderId();
}
