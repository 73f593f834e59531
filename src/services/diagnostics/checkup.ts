import { setTimeout as sleep } from 'node:timers/promises';
import { MAX_LISTED_PEERS } from '../../contract/limits.ts';
import type { Checkup } from '../../contract/schemas/diagnostics.ts';
import type { PeerId } from '../../model/base/ids.ts';
import { isJson } from '../../model/base/is-json.ts';
import { TokenBucket } from '../../model/base/token-bucket.ts';
import { createDialFailure, type DialFailure } from '../../model/links/dial-failures.ts';
import type { Config } from '../../config/config.ts';
import type { SecureChannelProvider } from '../../net/secure-channel-provider.ts';
import { fetchSummary } from './fetch-summary.ts';
import { type DiskCheckup, measureDisk } from './measure-disk.ts';
import type { StatusService } from '../status/status-service.ts';
import { pollUntil } from '../../plumbing/async/poll-until.ts';
import type { Engine } from '../../runtime/engine.ts';
import { startDiskTimer } from '../../storage/flush-times.ts';
import type { EventLoopMonitor } from './event-loop-monitor.ts';

/** The time limit for each dial, and for the disk test. */
export const CHECKUP_TIMEOUT_MS = 3_000;
/** Any client with read access, and any peer, can request checkups. */
const CHECKUP_RATE = { burst: 16, perMs: 1 / 500 };
/** A slow link needs two pings, which the heartbeat sends at least a second apart. */
const LINK_TEST = { intervalMs: 50, timeoutMs: 2_200 };
/** A ping of this age still describes the present. */
const FRESH_PING_MS = 1_000;

/** Pings the links that `listLinksToCheck` selects, at most once a second. Returns their number. */
export function checkLinks(engine: Engine, since?: number): number {
  const links = engine.inspector.listLinksToCheck(since);
  for (const link of links) engine.enqueue({ kind: 'checkLink', link });
  return links.length;
}

export interface CheckupContext {
  readonly eventLoop: EventLoopMonitor;
  readonly engine: Engine;
  readonly config: Config;
  readonly status: Pick<StatusService, 'snapshot'>;
  /** Absent if security is off. */
  readonly security: { readonly secureChannels: SecureChannelProvider } | undefined;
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
    if (!this.#budget.trySpend(performance.now())) return undefined;
    const { engine, status, eventLoop } = this.#context;
    eventLoop.probeFor(LINK_TEST.timeoutMs);
    const since = performance.now() - FRESH_PING_MS;
    const linkTest = pollUntil(() => checkLinks(engine, since) === 0, LINK_TEST);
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
    const { certificateExpiresAt, jwtKeys, temporary } = status.snapshot().self;
    const [disk] = await Promise.all([this.#testDisk(), linkTest]);
    return {
      ...disk,
      ...(certificateExpiresAt !== undefined && { certificateExpiresAt }),
      ...(jwtKeys && { jwtKeys }),
      ...(temporary && { temporary }),
      dials: await Promise.all(dials),
    };
  }

  /** Returns why `url` does not lead to `peer`, or `undefined` if it does. */
  async #dial(peer: PeerId, url: string): Promise<DialFailure | undefined> {
    const fetched = await fetchSummary(url, CHECKUP_TIMEOUT_MS, this.#context.security?.secureChannels);
    if ('reason' in fetched) return fetched;
    if (!isJson(fetched.text)) return createDialFailure('notAPeer');
    const summary = JSON.parse(fetched.text) as { id?: unknown } | null;
    const id = summary?.id;
    if (id === undefined) return createDialFailure('notAPeer');
    return id === peer ? undefined : { reason: 'a different peer responds at this address' };
  }

  async #testDisk(): Promise<DiskCheckup> {
    const { storage, dataDir } = this.#context.config;
    if (storage === 'memory') return {};
    this.#diskTest ??= measureDisk(dataDir).finally(() => (this.#diskTest = undefined));
    const diskError = `a test write took more than ${CHECKUP_TIMEOUT_MS / 1000} s`;
    const readMs = startDiskTimer();
    const timeout = sleep(CHECKUP_TIMEOUT_MS, undefined, { ref: false });
    const result = await Promise.race([this.#diskTest, timeout]);
    if (result) return result;
    // A blocked event loop delays each step of the test, however fast the disk is.
    return readMs() > CHECKUP_TIMEOUT_MS / 2 ? { diskError } : { diskUntested: true };
  }
}
