import type { CopyRule } from '../model/copy-answers.ts';
import type { Config } from './config.ts';

export function getCopyRule({ ifCopied, peers, buckets }: Config): CopyRule {
  // The setting is either a count or a list of addresses.
  const namesVoters = Object.values(buckets).some(({ voters }) => typeof voters === 'object');
  return { ifCopied, namesPeers: peers.length > 0 || namesVoters };
}
