/** `rumeur/client` under the export condition `node`: the same client, with tracing. */
import { traceCalls } from './call-tracing.ts';
import { connect as connectUntraced } from './connect.ts';

export * from './connect.ts';

async function connectTraced(...args: Parameters<typeof connectUntraced>): Promise<unknown> {
  const database = await connectUntraced(...args);
  return traceCalls(database);
}

// The cast keeps both overloads. `Parameters` sees only the last one.
export const connect = connectTraced as unknown as typeof connectUntraced;
