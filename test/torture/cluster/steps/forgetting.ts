/** The operator action that erases a value, in a bucket of its own that has a default TTL. */
import { findInFiles } from '../../../tools/find-in-files.ts';
import { waitForNoViolation } from '../checkpoint.ts';
import { operate, type OperatorAction } from './operator.ts';

export const compact: OperatorAction = (context) => {
  const { deployment, choose } = context;
  const peer = choose.one(deployment.permanentPeers);
  const name = `forgotten-step${deployment.recorder.steps}`;
  const secret = `the secret of ${name}`;
  const inBucket = ['--bucket', name];
  return {
    peers: [peer],
    async run() {
      await operate(context, peer, ['bucket', 'create', name, '--ttl', '1h'], 'EXISTS');
      await operate(context, peer, ['set', 'customer', secret, ...inBucket]);
      const explained = await operate(context, peer, ['explain', 'customer', ...inBucket, '--json']);
      await operate(context, peer, ['delete', 'customer', ...inBucket], 'no such key');
      // The application keeps working in all other buckets, whose files are rewritten too.
      deployment.recorder.hasCompacted = true;
      await operate(context, peer, ['compact']);
      const files = findInFiles(String(peer.config.dataDir), secret);
      const violations = files.map((file) => `${file} of ${peer.name} holds a deleted value after compact`);
      if (!explained.stdout.includes('"expiresAt"')) {
        violations.push(`a value in ${name} lacks the default TTL`);
      }
      await waitForNoViolation(deployment, () => Promise.resolve(violations));
    },
    finish: () => operate(context, peer, ['bucket', 'delete', name, '--accept-data-loss'], 'BUCKET_UNKNOWN'),
  };
};
