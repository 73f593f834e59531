/* global Response */
import { connect } from 'rumeur/client';

export const config = { matcher: '/client' };

export async function middleware(request) {
  const db = await connect(await request.text());
  return new Response(await db.get('city').finally(() => db.close()));
}
