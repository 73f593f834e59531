import type { SimPeer } from '../../../simulator/sim-peer.ts';
import { BUCKET } from '../../../simulator/world.ts';
import { isPermanent } from '../../../src/model/cell.ts';
import type { Entry } from '../../../src/model/entry.ts';
import { highest } from '../../../src/model/base/intervals.ts';
import type { Effects } from '../../../src/replica/core/inputs-and-effects.ts';
import { Violation } from '../violation.ts';
import { getRaftGroup, type LeaderCluster } from './cluster.ts';
import { listChangedRows } from '../checks/changed-rows.ts';

export const KEYS = ['a', 'b', 'c'];
export const COUNTER = 'n';
/**
 * A suffix that is appended to the value of each write in a transaction, except the last write. The suffix
 * lets the checks detect a partial transaction without trusting the production code.
 */
export const MORE = ' and more';

type CommittedWrite = Pick<Entry, 'seq' | 'key' | 'value'>;

/**
 * Records every write that any peer commits, and checks the safety invariants each time a replica has handled
 * an event.
 */
export class CommitHistory {
  readonly writes: CommittedWrite[] = [];
  readonly #leaders = new Map<number, string>();
  #writerId: string | undefined;

  constructor(cluster: LeaderCluster) {
    cluster.world.observer = {
      started: (peer) => this.#watch(peer),
      handled: (peer, _input, step) => {
        this.#check(peer, step);
        cluster.dispatchReplies(step.replies);
      },
    };
  }

  get terms(): number {
    return this.#leaders.size;
  }

  /**
   * Returns the latest write to `key` with a sequence number of at most `n`. Returns `undefined` if there is
   * no such write, or if that write is a delete.
   */
  valueAt(key: string, n: number): CommittedWrite | undefined {
    const last = this.writes.findLast((write) => write.seq <= n && write.key === key);
    return last?.value === null ? undefined : last;
  }

  #watch(peer: SimPeer): void {
    const { log } = getRaftGroup(peer).context;
    const commit = log.commit.bind(log);
    log.commit = (turn, frame, ...rest) => {
      for (const entry of frame.entries) {
        if (!log.bucket.vector.covers(entry)) this.#add(peer, entry);
      }
      commit(turn, frame, ...rest);
    };
  }

  #add({ url }: SimPeer, { writerId, seq, key, value }: Entry): void {
    this.#writerId ??= writerId;
    if (writerId !== this.#writerId) {
      throw new Violation('two bootstrap configs', `${url} commits under a different bootstrap config`);
    }
    if (seq === this.writes.length + 1) this.writes.push({ seq, key, value });
    const committed = this.writes[seq - 1];
    if (committed?.key !== key || committed.value !== value) {
      throw new Violation(
        'conflicting commits',
        `${url} commits ${value} as write ${seq}, which was already committed as ${committed?.value}`,
      );
    }
  }

  #check(peer: SimPeer, { logEvents, persist }: Effects): void {
    for (const { level, event, message, fields } of logEvents) {
      if (event === 'elected') this.#elected(peer, Number(fields?.['term']));
      const isRefusal = event === 'group-id-mismatch' || fields?.['code'] === 'PROTOCOL_MISMATCH';
      const isUnexpectedRefusal = isRefusal && !message.includes('voter id belongs to another peer');
      if (level === 'error' || isUnexpectedRefusal) {
        throw new Violation(`logged ${event}`, `${peer.url}: ${message} ${JSON.stringify(fields)}`);
      }
    }

    if (listChangedRows(peer, persist, 'vector').length === 0) return;
    if (getRaftGroup(peer).context.log.isConsistent) this.read(peer);
  }

  #elected({ url }: SimPeer, term: number): void {
    const other = this.#leaders.get(term);
    if (other !== undefined) throw new Violation('two leaders', `term ${term}: ${other} and ${url}`);
    this.#leaders.set(term, url);
  }

  /**
   * Checks all keys at a peer that is serving reads. Returns the index of the last write visible at that
   * peer.
   */
  read(peer: SimPeer): number {
    const n = highest(getRaftGroup(peer).context.log.covered);
    const lastValue = this.writes[n - 1]?.value;
    if (lastValue?.includes(MORE)) {
      throw new Violation('partial transaction', `${peer.url} shows a transaction up to write ${n}`);
    }
    for (const key of [...KEYS, COUNTER]) {
      const [entry] = peer.view.get(BUCKET, key);
      const shown = entry && isPermanent(entry) ? entry.seq : undefined;
      const expected = this.valueAt(key, n)?.seq;
      if (shown === expected) continue;
      throw new Violation(
        'inconsistent read',
        `${peer.url} shows write ${shown} of '${key}' after write ${n}, not ${expected}`,
      );
    }
    return n;
  }
}
