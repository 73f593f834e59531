import { GrpcClient } from '../../../systems/grpc-client.ts';
import { encodeField, encodeFlag, encodeInteger, readFields, readNested } from '../../../systems/protobuf.ts';

/** Field numbers from etcd's rpc.proto, kv.proto and v3lock.proto. */
const REQUEST = { key: 1, value: 2, previousKv: 3, leaseTtl: 1, leaseId: 2, lockName: 1, lockLease: 2 };
const RESPONSE = { kvs: 2, previousKvs: 3, lockKey: 2, succeeded: 2, responses: 3, range: 1 };
const TXN = { compare: 1, success: 2, range: 1, put: 2 };
const COMPARE = { target: 2, key: 3, modRevision: 6 };
const KV = { modRevision: 3, value: 5 };
const MOD_REVISION_TARGET = 2;
const LEASE_SECONDS = 3600;

export interface EtcdEntry {
  readonly key: string;
  readonly value: unknown;
  /** 0 for a missing key. */
  readonly revision: number;
}

const encodePut = (key: string, value: unknown): string =>
  encodeField(REQUEST.key, key) + encodeField(REQUEST.value, JSON.stringify(value));

function parseEntry(key: string, kv: Buffer | undefined): EtcdEntry {
  if (!kv) return { key, value: undefined, revision: 0 };
  const [json] = readFields(kv, KV.value);
  const [revision] = readFields(kv, KV.modRevision);
  return { key, value: JSON.parse(String(json)), revision: Number(revision) };
}

/** The calls of etcd that match those of a leader bucket. Reads are linearizable. */
export class EtcdClient {
  readonly #grpc: GrpcClient;

  constructor(url: string) {
    this.#grpc = new GrpcClient(Number(new URL(url).port));
  }

  async get(key: string): Promise<unknown> {
    const response = await this.#grpc.call('/etcdserverpb.KV/Range', encodeField(REQUEST.key, key));
    const [kv] = readNested(response, [RESPONSE.kvs]);
    return parseEntry(key, kv).value;
  }

  set(key: string, value: unknown): Promise<unknown> {
    return this.#grpc.call('/etcdserverpb.KV/Put', encodePut(key, value));
  }

  async take(key: string): Promise<unknown> {
    const request = encodeField(REQUEST.key, key) + encodeFlag(REQUEST.previousKv);
    const response = await this.#grpc.call('/etcdserverpb.KV/DeleteRange', request);
    const [kv] = readNested(response, [RESPONSE.previousKvs]);
    return parseEntry(key, kv).value;
  }

  async getMany(keys: readonly string[]): Promise<EtcdEntry[]> {
    const reads = keys.map((key) => encodeField(TXN.range, encodeField(REQUEST.key, key)));
    const request = reads.map((read) => encodeField(TXN.success, read)).join('');
    const response = await this.#grpc.call('/etcdserverpb.KV/Txn', request);
    const ranges = readNested(response, [RESPONSE.responses, RESPONSE.range]);
    return keys.map((key, i) => {
      const [kv] = readNested(ranges[i] as Buffer, [RESPONSE.kvs]);
      return parseEntry(key, kv);
    });
  }

  /** Writes all values if each key still has its revision. Returns whether it has. */
  async commit(entries: readonly EtcdEntry[]): Promise<boolean> {
    let request = '';
    for (const { key, value, revision } of entries) {
      const target = encodeInteger(COMPARE.target, MOD_REVISION_TARGET) + encodeField(COMPARE.key, key);
      request += encodeField(TXN.compare, target + encodeInteger(COMPARE.modRevision, revision));
      request += encodeField(TXN.success, encodeField(TXN.put, encodePut(key, value)));
    }
    const response = await this.#grpc.call('/etcdserverpb.KV/Txn', request);
    return readFields(response, RESPONSE.succeeded).includes(1);
  }

  /** Returns the id of a new lease. */
  async grantLease(): Promise<number> {
    const id = Date.now();
    const request = encodeInteger(REQUEST.leaseTtl, LEASE_SECONDS) + encodeInteger(REQUEST.leaseId, id);
    await this.#grpc.call('/etcdserverpb.Lease/LeaseGrant', request);
    return id;
  }

  /** Returns the argument of `unlock`. */
  async lock(name: string, lease: number): Promise<string> {
    const request = encodeField(REQUEST.lockName, name) + encodeInteger(REQUEST.lockLease, lease);
    const response = await this.#grpc.call('/v3lockpb.Lock/Lock', request);
    const [key] = readFields(response, RESPONSE.lockKey);
    return String(key);
  }

  unlock(key: string): Promise<unknown> {
    return this.#grpc.call('/v3lockpb.Lock/Unlock', encodeField(REQUEST.key, key));
  }

  close(): void {
    this.#grpc.close();
  }
}
