import { pickOptions } from '../../contract/shared-options.ts';
import { definePeerOperation } from '../placement/peer-operation.ts';

/** Returns the `Leadership` of a bucket after a round trip to its leader, so the voters are current. */
export const READ_VOTERS = definePeerOperation({
  name: 'readVoters',
  options: pickOptions('bucket', 'timeoutMs'),
  access: 'read',
  uses: ['consensus'],
  handler: async ({ services }, _args, { bucket, timeoutMs }) => {
    const group = services.consensus.bucket(bucket);
    await group.propose({ do: 'read', keys: [] }, timeoutMs);
    return { value: await group.whenReadable(() => group.state.leadership, timeoutMs) };
  },
});
