import { unstable_cache } from 'next/cache';
import { connection } from 'next/server';
import { createRenderId } from '../../../../lib/render.js';

export default async function Page({ params }) {
  await connection();
  const { id } = await params;
  return unstable_cache(createRenderId, ['dynamic', id], { tags: [`/dynamic/${id}`] })();
}
