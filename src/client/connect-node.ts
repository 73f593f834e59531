/** `rumeur/client` under the export condition `node`: the same client, with tracing. */
import { traceCalls } from './call-tracing.js';
import { connect as connectUntraced } from './connect.js';

export * from './connect.js';

export const connect = (async (...args: Parameters<typeof connectUntraced>) =>
  traceCalls(await connectUntraced(...args))) as unknown as typeof connectUntraced;
