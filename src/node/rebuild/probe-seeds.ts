import { type Config, getDialTimeoutMs } from '../../config/config.ts';
import { parseDnsEntry } from '../../config/dns-peers.ts';
import { RumeurError } from '../../model/base/errors.ts';
import { type DialOptions, dialPeer } from '../../net/dial-peer.ts';
import { resolvePeers } from '../../net/resolve-dns-peers.ts';
import type { SecureChannelProvider } from '../../net/secure-channel-provider.ts';
import { decodeMessage } from '../../protocol/codec.ts';
import type { Generation } from '../../protocol/generation.ts';
import { MAX_MESSAGE_BYTES } from '../../protocol/limits.ts';
import type { Hello } from '../../protocol/messages.ts';
import { reportsData } from '../../replica/overlay/generation-check.ts';

/** Returns the generations of the seeds and configured voters that respond and have data of this cluster. */
export async function probeSeeds(
  { peers, buckets, cluster, gossip }: Config,
  secureChannels: SecureChannelProvider | undefined,
): Promise<Generation[]> {
  const options = { timeoutMs: getDialTimeoutMs(gossip), maxMessageBytes: MAX_MESSAGE_BYTES, secureChannels };
  const seedUrls = await Promise.all(peers.map(resolveSeed));
  const urls = seedUrls.flat();
  for (const { voters } of Object.values(buckets)) {
    // The setting is either a count or a list of addresses.
    if (typeof voters === 'object') urls.push(...voters);
  }
  const distinctUrls = [...new Set(urls)];
  const hellos = await Promise.all(distinctUrls.map((url) => fetchHello(url, options)));
  const generations: Generation[] = [];
  for (const hello of hellos) {
    if (hello?.cluster !== cluster.name) continue;
    if (reportsData(hello) && hello.generation) generations.push(hello.generation);
  }
  return generations;
}

async function resolveSeed(seed: string): Promise<readonly string[]> {
  const name = parseDnsEntry(seed);
  if (!name) return [seed];
  return resolvePeers(name, new AbortController().signal).catch((cause: unknown) => {
    const hint = 'nothing was restored, because the cluster may be running: start again when DNS works';
    throw new RumeurError('PEER_UNREACHABLE', `DNS failed for ${seed}`, { cause, hint });
  });
}

/** Reads the `hello` that a peer sends first on every link, and disconnects. */
const fetchHello = (url: string, options: DialOptions): Promise<Hello | undefined> =>
  new Promise((resolve) => {
    dialPeer(url, options, {
      failed: () => resolve(undefined),
      connected(connection) {
        const finish = (hello?: Hello): void => {
          clearTimeout(timer);
          connection.destroy();
          resolve(hello);
        };
        const timer = setTimeout(finish, options.timeoutMs);
        return {
          received: (bytes) => finish(parseHello(bytes)),
          receiving: () => undefined,
          ended: () => undefined,
          closed: finish,
        };
      },
    });
  });

function parseHello(bytes: Uint8Array): Hello | undefined {
  try {
    const message = decodeMessage(bytes);
    return message.type === 'hello' ? message : undefined;
  } catch {
    // The address does not belong to a compatible peer.
    return undefined;
  }
}
