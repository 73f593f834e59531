import type { Config } from '../../config/config.ts';
import { RumeurError } from '../../model/base/errors.ts';
import { type BucketName, DEFAULT_BUCKET } from '../../model/base/ids.ts';
import type { Engine } from '../../runtime/engine.ts';
import { DEFAULT_CALL_TIMEOUT_MS } from '../call-waits.ts';
import { ConsensusBucket } from './consensus-bucket.ts';
import { explainNewBucket, VOTERS_ADVICE } from '../../model/placement/bucket-hints.ts';
import type { PlacementView } from '../../model/placement/placement-view.ts';
import { toUserName } from '../../model/placement/stored-names.ts';
import type { PolicyName } from '../../model/policies/policy.ts';
import { getPolicy } from '../../model/policies/get-policy.ts';

/** How long a snapshot waits for leader buckets to become readable, in milliseconds. */
const MAX_SNAPSHOT_WAIT_MS = 250;
/** By default, a request waits for at least this many election timeouts, so that it outlasts a split vote. */
const ELECTIONS_PER_REQUEST = 4;

/** Gives access to the leader buckets of this peer: their voters, locks and read barriers. */
export class ConsensusService {
  /** The releases that wait for far holders, by the id of their lock holder. See `lock-releases.ts`. */
  readonly waitingReleases = new Map<unknown, Promise<unknown>>();
  readonly #engine: Engine;
  readonly #config: Config;
  #buckets = new Map<string, ConsensusBucket>();
  /** The state from which `#buckets` was built. A reopened store may have other copies. */
  #builtFrom: { readonly placement: PlacementView; readonly version: number } | undefined;

  constructor(engine: Engine, config: Config) {
    this.#engine = engine;
    this.#config = config;
    engine.addListener({
      onCopyChange: ({ bucket, after }) => {
        if (after === 'leaving') this.#buckets.get(bucket)?.locks.cancelWaits();
      },
    });
  }

  /** The leader buckets of which this peer has a copy, by stored name. */
  get buckets(): ReadonlyMap<string, ConsensusBucket> {
    const { placement } = this.#engine;
    if (this.#builtFrom?.placement === placement && this.#builtFrom.version === placement.version) {
      return this.#buckets;
    }
    const { name: peerName, leader } = this.#config;
    const timeoutMs = Math.max(DEFAULT_CALL_TIMEOUT_MS, ELECTIONS_PER_REQUEST * leader.electionTimeoutMs);
    const open = (name: BucketName): ConsensusBucket =>
      this.#buckets.get(name) ?? new ConsensusBucket(name, this.#engine, peerName, timeoutMs);
    const held = this.#engine.buckets().filter(({ policy }) => policy.usesConsensus);
    this.#builtFrom = { placement, version: placement.version };
    this.#buckets = new Map(held.map(({ name }) => [name, open(name)]));
    return this.#buckets;
  }

  /**
   * Returns a leader bucket.
   * @param name the stored name. See `findDefaultName` for the default.
   * @throws RumeurError `BUCKET_UNKNOWN`; `UNSUPPORTED_BY_POLICY` if the bucket is not a leader bucket
   */
  bucket(name = this.findDefaultName()): ConsensusBucket {
    const bucket = name === undefined ? undefined : this.buckets.get(name);
    if (bucket) return bucket;
    const names = [...this.buckets.keys()].map(toUserName).join(', ');
    const hint =
      names === ''
        ? `${explainNewBucket('locks', 'leader', 1)}. ${VOTERS_ADVICE}`
        : `specify one of the leader buckets: ${names}`;
    if (name === undefined) {
      throw new RumeurError('UNSUPPORTED_BY_POLICY', 'this operation requires a leader bucket', { hint });
    }
    // This throws `BUCKET_UNKNOWN` if there is no such bucket.
    const stored = this.#engine.bucket(name);
    const message = `the bucket '${toUserName(stored.name)}' is not a leader bucket`;
    const addition =
      names === '' ? '' : `. For another one, ${explainNewBucket('exact', 'leader', 1)}. ${VOTERS_ADVICE}`;
    throw new RumeurError('UNSUPPORTED_BY_POLICY', message, { hint: hint + addition });
  }

  /**
   * Returns the user's name of the leader bucket for a request that names none: the only one in the config,
   * or the one named `locks` or `default`. A bucket from the catalog counts only if it is named `locks` and
   * the config has no default. Otherwise creating a bucket could change the default, and a held lock could be
   * granted again in the new bucket.
   */
  findDefaultName(): string | undefined {
    const isLeader = ({ policy }: { readonly policy: PolicyName }): boolean =>
      getPolicy(policy).usesConsensus;
    const configured = Object.entries(this.#config.buckets).filter(([, bucket]) => isLeader(bucket));
    const names = configured.map(([name]) => name);
    if (names.length === 1) return names[0];
    if (names.includes('locks')) return 'locks';
    if (names.includes(DEFAULT_BUCKET)) return DEFAULT_BUCKET;
    const definitions = this.#engine.placement.catalog.find('locks');
    return definitions.find(isLeader)?.name;
  }

  /**
   * Waits up to `MAX_SNAPSHOT_WAIT_MS` for all leader buckets to become readable. It never rejects, so the
   * caller must check each bucket afterwards.
   */
  waitUntilReadable(): Promise<unknown> {
    const waits = [...this.buckets.values()].map(async (bucket) =>
      bucket.whenReadable(() => undefined, MAX_SNAPSHOT_WAIT_MS),
    );
    return Promise.allSettled(waits);
  }
}
