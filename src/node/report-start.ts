import type { Logger } from 'pino';
import type { TrustStore } from '../model/security/trust-store.ts';
import { isEvicted } from '../protocol/member-records.ts';
import { listSeeds } from '../replica/replica.ts';
import type { StoredState } from '../replica/state/store-interface.ts';
import type { Store } from '../storage/store-types.ts';
import type { EmbeddedConfig } from './embedded-config.ts';
import { recordStart } from './former-directory.ts';

const UNCLEAN_MESSAGE = 'the store was not closed cleanly or was modified afterwards; using a new writer id';
const MOVED_MESSAGE =
  'the data directory was moved. This peer keeps its id, so the original must not run again';
const RESTORED_WARNING =
  'the data directory was restored, so this peer has a new id, and votes only after a leader has added it. If half of the voters or more were restored, recover the quorum: see docs/guides/replace-peer.md';
const SEEDS_WARNING =
  '"peers" no longer lists any former seed, but this peer stays in its cluster, and shares its data with any new seed. To leave the cluster, run decommission';

/**
 * Logs where the store comes from, and where it disagrees with the config. See docs/guides/replace-peer.md.
 * @param options `isAttached` is whether the peer uses the application's server
 */
export async function reportStart(
  config: EmbeddedConfig,
  store: Store,
  logger: Logger,
  { isAttached, trustStore }: { isAttached: boolean; trustStore: TrustStore | undefined },
): Promise<void> {
  const { provenance, initial } = store;
  const isOnDisk = config.storage !== 'memory';
  const location = isOnDisk ? config.dataDir : 'memory';
  if (provenance === 'new') logger.info({ provenance }, `created a new store in ${location}`);
  if (!isOnDisk) return;
  if (provenance === 'unclean') logger.info({ provenance }, UNCLEAN_MESSAGE);
  if (provenance === 'moved') logger.info({ provenance }, MOVED_MESSAGE);
  if (provenance === 'restored') logger.warn({ event: 'store-restored', provenance }, RESTORED_WARNING);
  const seeds = listSeeds({ peers: config.peers, buckets: config.buckets, trustStore });
  if (hasReplacedSeeds(seeds, initial)) logger.warn({ event: 'seeds-replaced' }, SEEDS_WARNING);
  await recordStart(config, isAttached);
}

/** Whether a peer of the cluster was a seed before, and none is now. */
function hasReplacedSeeds(seeds: readonly string[], { addresses, members }: StoredState): boolean {
  const evicted = new Set(members.filter(isEvicted).map(({ peer }) => peer));
  const ofMembers = addresses.filter(({ id, removed }) => id !== undefined && !evicted.has(id) && !removed);
  const hadSeeds = ofMembers.some(({ source }) => source === 'config');
  return hadSeeds && !ofMembers.some(({ url }) => seeds.includes(url));
}
