import { connection } from 'next/server';
import { load } from '../../load.js';

export default async function Page({ params }) {
  await connection();
  const { id } = await params;
  return load(`/dynamic/${id}`);
}
