/** The peers that reach each other behave like one server, in the buckets that they can serve. */
import { Random } from '../../../../src/model/base/random.ts';
import type { KeyTarget } from '../../../tools/one-server/key-calls.ts';
import { KeyHistory } from '../../../tools/one-server/key-history.ts';
import { hasQuorum } from '../availability.ts';
import { listTargets } from '../work/one-server.ts';
import { check, type FaultCheck, listReachable, type PlacedBucket, type Site, type Split } from './split.ts';

/** In a leader bucket, these wait for all prepared transactions, and the fault may have cut off the decision of one. */
const BULK_DELETES = ['clear', 'invalidate'];

/** A scan and a `clear` need every shard. */
function isServed(bucket: PlacedBucket, { group }: Site): boolean {
  return (
    hasQuorum(bucket, group) && bucket.holders.every((names) => names.some((name) => group.includes(name)))
  );
}

async function checkKey(split: Split, site: Site, target: KeyTarget): Promise<void> {
  const { recorder, plan } = split.deployment;
  const stores = listReachable(split, site).map(({ peer, db }) => ({ name: peer.name, db }));
  const subject = `${target.bucket} ${target.key}`;
  const history = new KeyHistory(target, {
    random: Random.fromNumber(plan.seed + recorder.steps),
    listStores: () => stores,
    omittedWrites: target.partnerBucket === undefined ? [] : BULK_DELETES,
    async attempt({ name }, method, send) {
      let hasSucceeded = false;
      await check(split, `each side answers, at ${name}: ${subject} ${method}`, async () => {
        await send();
        hasSucceeded = true;
      });
      return hasSucceeded;
    },
  });
  await history.run();
  const violation = history.findViolation();
  if (!violation) return;
  recorder.failUnlessSlow(`unlike one server: ${subject} ${violation.kind}: ${violation.lines.join('; ')}`);
}

export async function compareEachSide(split: Split): Promise<void> {
  async function compare(site: Site): Promise<void> {
    const served = split.buckets.filter((bucket) => isServed(bucket, site));
    const prefix = `${split.prefix}server/${site.peer.name}`;
    for (const target of served.flatMap((bucket) => listTargets(bucket, prefix))) {
      await checkKey(split, site, target);
    }
  }
  const oneOfEachSide = split.running.filter(({ peer, group }) => group[0] === peer.name);
  await Promise.all(oneOfEachSide.map(compare));
}

export const checkOneServer = (split: Split): FaultCheck => ({ afterFailover: () => compareEachSide(split) });
