/** Hints that a user can copy to get a missing bucket. test/integration/cli/hints.virtual.test.ts applies them. */
import type { PolicyName } from '../policies/policy.ts';

/** Two peers that each start alone would both become the only voter, so they must know each other. */
export const VOTERS_ADVICE =
  'Use "voters": 1 for one peer, or for two peers that list each other in "peers". Use 3 for three or more peers';

export function formatBucketSetting(name: string, policy: PolicyName, voters?: number): string {
  const votersField = voters === undefined ? '' : `, "voters": ${voters}`;
  return `"buckets": { "${name}": { "policy": "${policy}"${votersField} } }`;
}

/** Returns the two ways to add a bucket. @param name a valid name, because it becomes part of a command */
export function explainNewBucket(name: string, policy: PolicyName, voters?: number): string {
  const command = `rumeur <config> bucket create ${name} --policy ${policy}`;
  return `run \`${command}\`, or add ${formatBucketSetting(name, policy, voters)} to the config of each peer`;
}
