import type { ClusterDatabase, EndpointInfo } from '../../../src/client/connect.ts';
import { eventually } from '../../tools/eventually.ts';

/** Waits until the endpoints of a client have the given states, in order. */
export const waitForStates = (db: ClusterDatabase, ...states: EndpointInfo['state'][]): Promise<unknown> =>
  eventually(`the endpoints are ${states.join(', ')}`, async () => {
    const endpoints = await db.endpoints();
    const found = endpoints.map(({ state }) => state).join(', ');
    if (found !== states.join(', ')) throw new Error(found);
    return true;
  });

export const countRequests = async (db: ClusterDatabase): Promise<number[]> =>
  (await db.endpoints()).map(({ requests }) => requests);

/** Reads a stream in the background. */
export function collect<T>(stream: AsyncIterable<T>): { items: T[]; error?: unknown } {
  const state: { items: T[]; error?: unknown } = { items: [] };
  const read = async (): Promise<void> => {
    for await (const item of stream) state.items.push(item);
  };
  read().catch((error: unknown) => (state.error = error));
  return state;
}
