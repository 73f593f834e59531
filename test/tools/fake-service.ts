import { compareUtf8 } from '../../src/model/base/compare-utf8.ts';
import { RumeurError } from '../../src/model/base/errors.ts';
import type { PutOp, WriteOp } from '../../src/model/write-op.ts';
import type {
  BucketComparison,
  BucketInfo,
  PeerInfo,
  Status,
  SyncCheck,
} from '../../src/contract/schemas/status.ts';
import type { VerifyOptions } from '../../src/contract/types/verify-options.ts';
import type { Readiness } from '../../src/contract/types/health.ts';
import type { QuorumOutcome } from '../../src/services/kv/writes/write-quorum.ts';
import type { Explanation } from '../../src/contract/types/explain-key-result.ts';
import type { Page, Row, ScanRange, WriteResult } from '../../src/contract/types/rows.ts';
import type { RowChange } from '../../src/contract/types/watch-and-topic-events.ts';
import { ClientTable } from '../../src/services/diagnostics/client-table.ts';
import type { Services } from '../../src/services/services.ts';
import { ConditionalCalls } from '../../src/services/decider/conditional-calls.ts';
import { WaitingCalls } from '../../src/services/waiting-calls.ts';
import type { Watcher } from '../../src/services/watch/watchers.ts';
import type { Policy } from '../../src/model/policies/policy.ts';
import { lww } from '../../src/model/policies/lww.ts';

interface Watch {
  readonly bucket: string;
  readonly prefix: string;
  readonly listener: (change: RowChange) => void;
}

const WRITER_ID = 'fake-writer-000000000';

/** An in-memory fake of all services, for testing the Socket.IO API without a disk or other peers. */
export class FakeService {
  readonly monitor = {
    loadQuery: throwNoCluster,
    nodeSummary: throwNoCluster,
  };
  readonly recorder = { read: throwNoCluster };
  readonly clients = new ClientTable();
  readonly watches = new Set<Watch>();
  readonly #buckets: Map<string, Map<string, Row>>;
  readonly #peers: PeerInfo[] = [];
  /** Commits wait for this promise, which simulates a slow disk. */
  #disk: Promise<void> = Promise.resolve();
  #seq = 0;

  constructor(buckets: readonly string[] = ['default']) {
    this.#buckets = new Map(buckets.map((name) => [name, new Map<string, Row>()]));
  }

  /** Returns this object as the implementation of every service. */
  get services(): Services {
    const names = ['kv', 'watch', 'pubsub', 'cluster', 'status', 'diagnostics'] as const;
    const services = Object.fromEntries(names.map((name) => [name, this as unknown]));
    const list = (): object[] =>
      [...this.#buckets.keys()].map((name) => ({ name, label: name, policy: lww, storedNames: [name] }));
    const resolveOne = (name: string): string => {
      this.#rows(name);
      return name;
    };
    const placement = { isPlain: () => true, hasLeader: () => false, list, resolveOne };
    return {
      ...services,
      placement,
      consensus: {
        buckets: new Map(),
        waitingReleases: new Map(),
        bucket: this.bucket.bind(this),
        findDefaultName: () => undefined,
      },
      configuredDefaults: { apply: (_traits: unknown, options: unknown) => options },
      catchUp: { isPending: false, addSeed: (add: () => unknown) => add() },
      engine: {
        state: { error: undefined },
        bucket: () => ({ policy: lww }),
        findBucket: () => ({ policy: lww }),
        inspector: { linkCount: 0 },
      },
      decider: { calls: new ConditionalCalls() },
      lagGuard: { mayDelay: () => false },
      visibleWrites: { run: <C>(call: C, next: (call: C) => unknown) => next(call) },
      waitingCalls: new WaitingCalls(),
      readConnectors: () => [],
      tokens: () => this.tokens(),
    } as unknown as Services;
  }

  /** Blocks all later commits until the caller invokes the returned function. */
  holdDisk(): () => void {
    let release = (): void => undefined;
    this.#disk = new Promise((resolve) => (release = resolve));
    return release;
  }

  read(bucket: string, key: string): string | undefined {
    return this.#rows(bucket).get(key)?.value;
  }

  readMany(bucket: string, keys: readonly string[]): (string | undefined)[] {
    return keys.map((key) => this.read(bucket, key));
  }

  readBarrier(bucket: string): never {
    throw this.#unsupportedError(bucket);
  }

  bucket(bucket = 'default'): never {
    throw this.#unsupportedError(bucket);
  }

  cursor(): string {
    return 'start';
  }

  changes(): never {
    throw new RumeurError('INTERNAL', 'this peer has no feed');
  }

  policy(): Policy {
    return lww;
  }

  readiness(): Readiness {
    return { replica: undefined, store: undefined, sync: undefined, notReady: undefined };
  }

  snapshot(): never {
    throw new RumeurError('INTERNAL', 'this peer has no snapshots');
  }

  countMatches(): Promise<number> {
    return this.invalidate();
  }

  recordClear(): void {
    // The fake has no log.
  }

  prepareClearRule(): undefined {
    return undefined;
  }

  invalidate(): Promise<number> {
    return Promise.resolve(0);
  }

  confirm(): Promise<QuorumOutcome> {
    return Promise.resolve({ isReached: false, holders: [], members: 1, missing: [] });
  }

  publish(): void {
    // The fake has no subscribers.
  }

  subscribe(): () => void {
    return () => undefined;
  }

  entry(bucket: string, key: string): Row | undefined {
    return this.#rows(bucket).get(key);
  }

  async write(bucket: string, ops: readonly WriteOp[]): Promise<WriteResult[]> {
    const rows = this.#rows(bucket);
    await this.#disk;
    return ops.map((op) => {
      if (!('value' in op)) throw this.#unsupportedError(bucket);
      return this.#apply(bucket, rows, op);
    });
  }

  /** All buckets use the lww policy, which does not support the following operations. */
  siblings(bucket: string): never {
    throw this.#unsupportedError(bucket);
  }

  members(bucket: string): never {
    throw this.#unsupportedError(bucket);
  }

  increment(bucket: string): Promise<never> {
    return Promise.reject(this.#unsupportedError(bucket));
  }

  changeSetMembers(bucket: string): Promise<never> {
    return Promise.reject(this.#unsupportedError(bucket));
  }

  #unsupportedError(bucket: string): RumeurError {
    this.#rows(bucket);
    return new RumeurError('UNSUPPORTED_BY_POLICY', 'this bucket has the policy lww');
  }

  explain(bucket: string, key: string): Explanation {
    this.#rows(bucket);
    return { bucket, key, policy: 'lww', writes: [], replaced: [], more: false };
  }

  describe(bucket: string): BucketInfo {
    return { policy: 'lww', keys: this.#rows(bucket).size };
  }

  evict(target: string): Promise<void> {
    return Promise.reject(new RumeurError('NOT_FOUND', `no member ${target}`));
  }

  findNotReady(): undefined {
    return undefined;
  }

  checkSync(): Promise<SyncCheck> {
    return Promise.resolve({ inSync: true });
  }

  verify({ peer, bucket }: VerifyOptions = {}): Promise<BucketComparison[]> {
    if (bucket !== undefined) this.#rows(bucket);
    if (peer === undefined) return Promise.resolve([]);
    return Promise.reject(new RumeurError('NOT_FOUND', `no peer ${peer}`));
  }

  scan(bucket: string, { prefix = '', after, limit, maxBytes = Infinity, keysOnly }: ScanRange): Page<Row> {
    const wanted = [...this.#rows(bucket).values()]
      .filter(({ key }) => key.startsWith(prefix))
      .filter(({ key }) => after === undefined || compareUtf8(key, after) > 0)
      .sort((a, b) => compareUtf8(a.key, b.key))
      .map((row) => (keysOnly === true ? { ...row, value: '' } : row));
    let bytes = 0;
    const rows: Row[] = [];
    for (const row of wanted.slice(0, limit)) {
      bytes += row.key.length + row.value.length;
      // A page has at least one row, whatever its size.
      if (bytes > maxBytes && rows.length > 0) break;
      rows.push(row);
    }
    const last = rows.at(-1);
    return wanted.length > rows.length && last ? { rows, after: last.key } : { rows };
  }

  createAuthorNamer(): () => string {
    return () => 'fake';
  }

  watch(bucket: string, { prefix, listener }: Watcher): () => void {
    this.#rows(bucket);
    const watch = { bucket, prefix, listener };
    this.watches.add(watch);
    return () => this.watches.delete(watch);
  }

  invite(): never {
    throw new RumeurError('INVALID_STATE', 'security is off at this peer');
  }

  tokens(): never {
    return this.invite();
  }

  join(): never {
    return this.invite();
  }

  addPeer(url: string): Promise<void> {
    if (url === 'not a url') {
      return Promise.reject(new RumeurError('ARGUMENT_INVALID', 'not a valid peer address'));
    }
    const row: PeerInfo = {
      url,
      id: null,
      name: null,
      state: 'connecting',
      rttMs: null,
      direction: null,
      discoveredVia: 'added',
    };
    this.#peers.push(row);
    return Promise.resolve();
  }

  removePeer(urlOrId: string): Promise<null> {
    const at = this.#peers.findIndex(({ url }) => url === urlOrId);
    if (at < 0) return Promise.reject(new RumeurError('NOT_FOUND', `no peer ${urlOrId}`));
    this.#peers.splice(at, 1);
    return Promise.resolve(null);
  }

  getPeers(): PeerInfo[] {
    return this.#peers;
  }

  status(): Status {
    const keys = this.#rows('default').size;
    return {
      id: 'fake-peer-00000000000' as Status['id'],
      name: 'fake',
      url: 'http://127.0.0.1:1',
      version: '0.0.0',
      cluster: 'rumeur',
      uptimeMs: 1,
      storage: 'memory',
      durability: 'memory',
      readOnly: false,
      buckets: {
        default: {
          policy: 'lww',
          keys,
          tombstones: 0,
          hash: '0'.repeat(32),
          vector: {},
          gcBlockedBy: [],
          inSync: true,
        },
      },
      peers: [],
      inSync: true,
      latency: {},
      counters: {},
    };
  }

  /** Stores an unvalidated value, as a faulty peer might send it. */
  injectRaw(key: string, value: string): void {
    this.#apply('default', this.#rows('default'), { key, value });
  }

  #rows(bucket: string): Map<string, Row> {
    const rows = this.#buckets.get(bucket);
    if (rows === undefined) {
      throw new RumeurError('BUCKET_UNKNOWN', `unknown bucket ${JSON.stringify(bucket)}`);
    }
    return rows;
  }

  #apply(bucket: string, rows: Map<string, Row>, { key, value }: PutOp): WriteResult {
    const found = rows.has(key);
    if (value === null && !found) return { found };
    const seq = ++this.#seq;
    const written = { version: `${WRITER_ID}.${seq}`, timestamp: seq.toString(16).padStart(16, '0') };
    const dated = value === null ? written : { ...written, writtenAt: Date.now() };
    if (value === null) rows.delete(key);
    else rows.set(key, { key, value, ...dated });
    for (const watch of [...this.watches]) {
      if (watch.bucket === bucket && key.startsWith(watch.prefix)) {
        watch.listener({ bucket, key, value, ...dated });
      }
    }
    return { found, ...written };
  }
}

function throwNoCluster(): never {
  throw new RumeurError('FORBIDDEN', 'this service has no cluster');
}
