// Next.js compiles this file for the Edge runtime too.
import { configFromEnv } from 'rumeur';

export function register() {
  if (process.env.NEXT_RUNTIME === 'nodejs') console.log(`configFromEnv is a ${typeof configFromEnv}`);
}
