/* global Response */
import { openShared } from 'rumeur';

export const runtime = 'edge';

export async function GET() {
  try {
    await openShared({ port: 0 });
    return new Response('opened');
  } catch (error) {
    return new Response(`${error.code}: ${error.message}`);
  }
}
