import { unstable_cache } from 'next/cache';
import { getDatabase } from '../../../../lib/db.mjs';
import { createRenderId } from '../../../../lib/render.js';

export const dynamicParams = false;
export const generateStaticParams = () => ['kept', 'path', 'tag', 'stale', 'copied'].map((id) => ({ id }));

export default async function Page({ params }) {
  const { id } = await params;
  const db = await getDatabase();
  await db.set(`rendered/${id}`, process.pid);
  return unstable_cache(createRenderId, ['static', id], { tags: [`/static/${id}`] })();
}
