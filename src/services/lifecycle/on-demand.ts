/** The code that runs when a peer leaves the cluster. One dynamic import loads it all. */
export { decommission } from './decommission.ts';
export { replaceEvictedVoter } from './voter-changes.ts';
