/** The operator actions that create and remove so many tokens or buckets that the peers reclaim their records. */
import { type NewToken, RumeurError } from '../../../../src/index.ts';
import { type RunContext, waitForNoViolation } from '../checkpoint.ts';
import { describeError } from '../recorder.ts';
import type { OperatorAction } from './operator.ts';

/** More than a peer collects before it purges them. */
const REVOKED_TOKENS = 70;
const SHORT_TTL_MS = 1000;
const DELETED_BUCKETS = 8;

/**
 * Like `operate`, for a request. A command would take too long to start.
 * @param doneCode the error which shows that an earlier attempt has taken effect
 */
async function request(
  { deployment }: RunContext,
  send: () => Promise<unknown>,
  doneCode?: string,
): Promise<void> {
  const { recorder } = deployment;
  let attempts = 0;
  await waitForNoViolation(deployment, async () => {
    attempts++;
    try {
      await send();
      return [];
    } catch (error) {
      const isDone = attempts > 1 && error instanceof RumeurError && error.code === doneCode;
      if (isDone) return [];
      if (recorder.isHealthy) {
        recorder.failWithError(`command failed in a healthy cluster: ${describeError(error)}`);
      }
      return [`command keeps failing: ${describeError(error)}`];
    }
  });
}

/** The tokens reach the other peers before the fault, so a peer that misses the revocation still has them. */
export const churnTokens: OperatorAction = async (context) => {
  const { deployment, application, choose } = context;
  if (!deployment.plan.isSecure) return undefined;
  const issuer = choose.one(deployment.permanentPeers);
  const create = async (name: string, ttlMs?: number): Promise<string> => {
    const options = { grants: 'read default:*', ttlMs };
    const { token } = await issuer.admin.send<NewToken>('POST', `/tokens/${name}`, options);
    return token;
  };
  application.removals.addLiveToken(await create('kept'));
  const expiring = await create('expiring', SHORT_TTL_MS);
  const revoked: string[] = [];
  while (revoked.length < REVOKED_TOKENS) revoked.push(await create('revoked'));
  return {
    peers: [issuer],
    async run() {
      deployment.recorder.log(`# ${issuer.name} revokes ${revoked.length} tokens`);
      await request(context, () => issuer.admin.send('DELETE', '/tokens/revoked'), 'NOT_FOUND');
      application.removals.addDeadTokens([
        expiring,
        ...revoked.slice(0, 1),
        choose.one(revoked),
        ...revoked.slice(-1),
      ]);
    },
  };
};

/** The buckets reach the other peers before the fault, so a peer that misses the deletes still has them. */
export const churnBuckets: OperatorAction = async (context) => {
  const { deployment, application, choose } = context;
  const peer = choose.one(deployment.permanentPeers);
  const names = Array.from({ length: DELETED_BUCKETS }, (_, i) => `churn-${deployment.recorder.steps}-${i}`);
  const create = async (bucket: string): Promise<void> => {
    const shards = choose.chance(0.25) ? 2 : undefined;
    await peer.admin.send('POST', `/buckets/${bucket}`, { shards });
    await peer.admin.set('key', 'value', { bucket });
  };
  await Promise.all(names.map(create));
  return {
    peers: [peer],
    async run() {
      for (const name of names) {
        deployment.recorder.log(`# ${peer.name} deletes ${name}`);
        const send = () => peer.admin.send('DELETE', `/buckets/${name}`);
        await request(context, send, 'BUCKET_UNKNOWN');
        application.removals.addDeletedBucket(name);
      }
    },
  };
};
