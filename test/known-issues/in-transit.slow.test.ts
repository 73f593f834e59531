import { Peer } from '../../src/index.js';
import { type BucketName, DEFAULT_BUCKET } from '../../src/model/base/ids.js';
import { createStamp } from '../../src/model/timestamp.js';
import { InvalidationRules } from '../../src/services/kv/tags/recent-invalidation-rules.js';
import { describeKnownIssue } from './known-issue.js';

describeKnownIssue('the stored result of a load that takes over a minute', 1, async () => {
  let aheadMs = 0;
  await using peer = await Peer.open(
    { port: 0, log: { level: 'silent' } },
    { clock: () => Date.now() + aheadMs },
  );
  await peer.getOrSet('k', () => {
    aheadMs = 61_000;
    return 1;
  });
  return await peer.get('k');
});

describeKnownIssue('whether a rule is adopted after a flood in another bucket', true, () => {
  const rules = new InvalidationRules(() => 0);
  const tryAdopt = (caller: string, bucket: BucketName): boolean => {
    try {
      rules.adopt({ caller, bucket, filter: { pattern: 'a*b' }, before: createStamp(1) });
      return true;
    } catch {
      return false;
    }
  };
  let forged = 0;
  while (tryAdopt(String(forged), 'shop' as BucketName)) forged++;
  return tryAdopt('honest', DEFAULT_BUCKET);
});
