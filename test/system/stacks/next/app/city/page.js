import { connection } from 'next/server';
import { openDatabase } from '../../lib/db.mjs';

// At the top level, so that build workers and hot reloads open the database too.
const db = await openDatabase();

export default async function Page() {
  await connection();
  return `[[Hello ${await db.get('city')}]]`;
}
