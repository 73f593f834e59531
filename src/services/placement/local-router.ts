import type { BucketName } from '../../model/base/ids.ts';
import { RumeurError } from '../../model/base/errors.ts';
import { parseStoredName } from '../../model/placement/stored-names.ts';
import type { Engine } from '../../runtime/engine.ts';
import type { Router } from '../define-operation.ts';
import { formatShard } from './describe-bucket.ts';

/** Creates a router that never forwards. A snapshot uses one, because a holder's reply is not part of it. */
export const createLocalRouter = (engine: Engine): Router => ({
  run(operation, caller, args, options) {
    const stored = options.bucket as BucketName;
    if (engine.placement.getCopyState(stored) === 'serving') {
      return operation.execute(caller, args, options);
    }
    const { name, shard = null } = parseStoredName(stored);
    throw new RumeurError('INVALID_STATE', `this peer does not serve ${formatShard(name, shard)}`, {
      hint: 'a snapshot covers only the copies of its own peer; read without a snapshot',
      details: { bucket: name, shard },
    });
  },
  submit: (_caller, _stored, call) => call.runLocal(),
  openChannel() {
    throw new RumeurError('INVALID_STATE', 'a snapshot cannot call another peer');
  },
});
