import { setTimeout as sleep } from 'node:timers/promises';
import { MAX_LISTED_PEERS } from '../../contract/limits.js';
import type { Checkup } from '../../contract/schemas/diagnostics.js';
import type { PeerId } from '../../model/base/ids.js';
import { isJson } from '../../model/base/is-json.js';
import { TokenBucket } from '../../model/base/token-bucket.js';
import { createDialFailure, type DialFailure } from '../../model/links/dial-failures.js';
import type { SecureChannelProvider } from '../../net/secure-channel-provider.js';
import { trySpend } from '../../replica/core/rate-limits.js';
import { fetchSummary } from './fetch-summary.js';
import { type DiskCheckup, measureDisk } from './measure-disk.js';
import type { LocalState } from './node-summary.js';

/** The time limit for each dial, and for the disk test. */
export const CHECKUP_TIMEOUT_MS = 3_000;
/** Any client with read access, and any peer, can request checkups. */
const CHECKUP_RATE = { burst: 16, perMs: 1 / 500 };

export interface CheckupContext {
  readonly secureChannels?: SecureChannelProvider | undefined;
  /** `undefined` for a store in memory. */
  readonly dataDir: string | undefined;
  readState(): LocalState;
}

/**
 * Makes the measurements that `rumeur doctor` needs in addition to the cluster status. A request contains no
 * address. The peer dials only neighbours, at addresses that are already in its address book.
 */
export class Checkups {
  readonly #context: CheckupContext;
  readonly #budget = new TokenBucket(performance.now(), CHECKUP_RATE);
  /** The running disk test. Checkups share it, so that a stalled disk blocks only one thread. */
  #diskTest: Promise<DiskCheckup> | undefined;

  constructor(context: CheckupContext) {
    this.#context = context;
  }

  /**
   * The requester dials its neighbours. Any other peer dials only the requester.
   * @returns `undefined` if the rate limit is exceeded
   */
  async run(requester: PeerId): Promise<Checkup | undefined> {
    if (!trySpend(this.#budget, performance.now(), 1)) return undefined;
    const { engine, ownStatus } = this.#context.readState();
    const isRequester = requester === engine.peerId;
    const dials = engine.inspector
      .advertisedAddresses()
      .filter(({ peer }) => isRequester || peer === requester)
      .slice(0, MAX_LISTED_PEERS)
      .map(async ({ peer, url, isRemoteLoopback }) => {
        const failure: DialFailure | undefined = isRemoteLoopback
          ? { reason: 'a loopback address of another machine' }
          : await this.#dial(peer, url);
        if (!failure) return { peer, url };
        const { reason, ...code } = failure;
        return { peer, url, error: reason, ...code };
      });
    const { certificateExpiresAt, jwtKeys, temporary } = ownStatus;
    return {
      ...(await this.#testDisk()),
      ...(certificateExpiresAt !== undefined && { certificateExpiresAt }),
      ...(jwtKeys && { jwtKeys }),
      ...(temporary && { temporary }),
      dials: await Promise.all(dials),
    };
  }

  /** Returns why `url` does not lead to `peer`, or `undefined` if it does. */
  async #dial(peer: PeerId, url: string): Promise<DialFailure | undefined> {
    const fetched = await fetchSummary(url, CHECKUP_TIMEOUT_MS, this.#context.secureChannels);
    if ('reason' in fetched) return fetched;
    if (!isJson(fetched.text)) return createDialFailure('notAPeer');
    const summary = JSON.parse(fetched.text) as { id?: unknown } | null;
    const id = summary?.id;
    if (id === undefined) return createDialFailure('notAPeer');
    return id === peer ? undefined : { reason: 'a different peer responds at this address' };
  }

  async #testDisk(): Promise<DiskCheckup> {
    const { dataDir } = this.#context;
    if (dataDir === undefined) return {};
    this.#diskTest ??= measureDisk(dataDir).finally(() => (this.#diskTest = undefined));
    const diskError = `a test write took more than ${CHECKUP_TIMEOUT_MS / 1000} s`;
    const timeout = sleep(CHECKUP_TIMEOUT_MS, { diskError }, { ref: false });
    return Promise.race([this.#diskTest, timeout]);
  }
}
