import { RumeurError } from '../../model/base/errors.js';
import { DEFAULT_BUCKET } from '../../model/base/ids.js';
import type { AnswerRow, Deed, LeaderOp, MembersOp, Verdict } from '../../model/consensus/proposal.js';
import type { Bucket } from '../../replica/core/bucket.js';
import type { Assembly } from '../../replica/consensus/raft-group.js';
import { withIdempotencyKey } from '../../contract/arguments.js';
import { LocalData } from '../kv/local-data.js';
import type { IncrementOptions, CommitOptions } from '../../contract/types/options.js';
import { QUORUM_WITHIN_MS } from '../kv/writes/quorum.js';
import type { IncrementResult, DataService, Soon, WriteOp, WriteResult } from '../service.js';
import { type Host, LedBucket } from './consensus-bucket.js';

const READ: Deed = { do: 'read' };

/** The data of a peer where a bucket may have a leader: there each write is asked of it, and reads wait until all is whole. */
export class LedData extends LocalData implements DataService {
  protected readonly ledBuckets: ReadonlyMap<string, LedBucket> = this.#open();

  #open(): Map<string, LedBucket> {
    const patienceMs = Math.max(QUORUM_WITHIN_MS, 4 * this.config.leader.electionTimeoutMs);
    const host: Host = {
      name: this.config.name,
      isClosed: () => this.closed !== undefined,
      hasFailed: () => this.lives.life.failure !== undefined,
      loop: () => this.loop,
      assembly: (bucket) => this.replica.assemblies.get(bucket) as Assembly,
      over: () => this.closed ?? this.lives.life.handle.over,
    };
    return new Map(
      [...this.replica.assemblies.keys()].map((name) => [name, new LedBucket(name, host, patienceMs)]),
    );
  }

  led(name = this.#usual()): LedBucket {
    const led = name === undefined ? undefined : this.ledBuckets.get(name);
    if (led) return led;
    const names = [...this.ledBuckets.keys()].join(', ');
    const what =
      name === undefined
        ? 'this takes a bucket with a leader'
        : `the bucket '${this.bucket(name).name}' has no leader`;
    const line =
      '"buckets": { "locks": { "policy": "leader", "voters": ["host1:3001", "host2:3001", "host3:3001"] } }';
    throw new RumeurError('UNSUPPORTED_BY_POLICY', what, {
      hint:
        names === ''
          ? `put one into the config of each peer: ${line}`
          : `name one of those that have: ${names}`,
    });
  }

  #usual(): string | undefined {
    const names = [...this.ledBuckets.keys()];
    return names.length === 1 ? names[0] : ['locks', DEFAULT_BUCKET].find((name) => names.includes(name));
  }

  /** A wiped voter's name has passed to its successor, who must not be evicted in its place. @throws `INVALID_STATE` */
  protected checkIsNoLinkedVoter(peer: string): void {
    for (const [bucket, { leadership }] of this.ledBuckets) {
      const voter = leadership.voters.find(({ id, linked }) => id === peer && linked);
      if (voter)
        throw new RumeurError('INVALID_STATE', `${voter.name} is linked, and a voter of '${bucket}'`, {
          hint:
            `run \`rumeur <config> voters ${bucket} <peer>...\` first. ` +
            'To evict an earlier peer of that name, give its id, which `rumeur <config> status` prints',
        });
    }
  }

  freshen(bucket: string): Promise<unknown> {
    return this.led(bucket).ask(READ);
  }

  protected override whenReadable<T>(bucket: Bucket, read: (bucket: Bucket) => Soon<T>): Soon<T> {
    if (bucket.policy.name !== 'leader') return super.whenReadable(bucket, read);
    return this.led(bucket.name).whenReady(() => read(bucket));
  }

  protected override readable(name: string): Bucket {
    const refusal = this.ledBuckets.get(name)?.refusal;
    if (refusal) throw refusal;
    return super.readable(name);
  }

  override write(name: string, ops: readonly WriteOp[], safety?: CommitOptions): Promise<WriteResult[]> {
    const led = this.ledBuckets.get(name);
    if (!led) return super.write(name, ops);
    if (ops.some((op) => 'context' in op))
      this.bucketWith('siblings', name, 'or write with ifVersion instead of a context');
    // The leader orders invalidations like any delete, so they reach it as deletes.
    const timed = this.timed(name, ops) as readonly LeaderOp[];
    return ops.length === 0 ? Promise.resolve([]) : this.#transact(led, timed, safety);
  }

  override increment(
    name: string,
    key: string,
    by: number,
    options?: IncrementOptions,
  ): Promise<IncrementResult> {
    const led = this.ledBuckets.get(name);
    if (!led) return super.increment(name, key, by, options);
    const ops = withIdempotencyKey([this.buildIncrement(key, by, options)], options?.idempotencyKey);
    return this.#transact(led, ops, options).then(([row]) => {
      const { sum, version, timestamp } = row as Required<AnswerRow>;
      return { value: sum, version, timestamp };
    });
  }

  protected override changeMembers(name: string, op: MembersOp, idempotencyKey?: string): Promise<number> {
    const led = this.ledBuckets.get(name);
    if (!led) return super.changeMembers(name, op, idempotencyKey);
    return this.#transact(led, withIdempotencyKey([op], idempotencyKey)).then(([row]) => row?.sum ?? 0);
  }

  #transact(led: LedBucket, ops: readonly LeaderOp[], safety?: CommitOptions): Promise<AnswerRow[]> {
    const deed: Deed = { do: 'write', ops, isHasty: safety?.acks === 1 };
    return this.levels.write(() => led.ask(deed, safety?.timeoutMs)).then(rowsOf);
  }
}

const rowsOf = ({ rows = [] }: Verdict): AnswerRow[] => rows as AnswerRow[];
