import { GrpcClient } from './grpc-client.ts';
import { encodeField, encodeFlag, readFields, readNested } from './protobuf.ts';
import type { BenchValue } from '../harness/test-data.ts';
import type { BenchChangeListener, BenchPeer, ServerAddress } from './bench-peer.ts';

/** Field numbers from etcd's rpc.proto and kv.proto. */
const REQUEST = { key: 1, value: 2, rangeEnd: 2, serializable: 7, countOnly: 9, createWatch: 1 };
const RESPONSE = { kvs: 2, count: 4, members: 2, events: 11, eventKv: 2, kvValue: 5 };
/** More concurrent puts could fill the flow-control window, which the gRPC client does not track. */
const MAX_IN_FLIGHT = 256;

/** Drives one etcd member over gRPC. Reads are serializable, so the member answers from its own copy. */
export class EtcdPeer implements BenchPeer {
  readonly url: string;
  readonly #grpc: GrpcClient;

  constructor({ port }: ServerAddress) {
    this.url = `http://127.0.0.1:${port}`;
    this.#grpc = new GrpcClient(port);
  }

  set(key: string, value: BenchValue): Promise<unknown> {
    const request = encodeField(REQUEST.key, key) + encodeField(REQUEST.value, JSON.stringify(value));
    return this.#grpc.call('/etcdserverpb.KV/Put', request);
  }

  async load(rows: readonly (readonly [string, BenchValue])[]): Promise<void> {
    for (let at = 0; at < rows.length; at += MAX_IN_FLIGHT) {
      await Promise.all(rows.slice(at, at + MAX_IN_FLIGHT).map(([key, value]) => this.set(key, value)));
    }
  }

  async get(key: string): Promise<unknown> {
    const response = await this.#range(encodeField(REQUEST.key, key));
    const [json] = readNested(response, [RESPONSE.kvs, RESPONSE.kvValue]);
    return json && JSON.parse(json.toString());
  }

  async keys(): Promise<number> {
    // In etcd, the range from `\0` to `\0` selects every key.
    const allKeys = encodeField(REQUEST.key, '\0') + encodeField(REQUEST.rangeEnd, '\0');
    const response = await this.#range(allKeys + encodeFlag(REQUEST.countOnly));
    const [count = 0] = readFields(response, RESPONSE.count);
    return Number(count);
  }

  async links(): Promise<number> {
    const response = await this.#grpc.call('/etcdserverpb.Cluster/MemberList', '');
    return readFields(response, RESPONSE.members).length - 1;
  }

  watch(prefix: string, listener: BenchChangeListener): Promise<void> {
    const range = encodeField(REQUEST.key, prefix) + encodeField(REQUEST.rangeEnd, `${prefix}\x7f`);
    const request = encodeField(REQUEST.createWatch, range);
    // The first response confirms the watch.
    return new Promise((resolve) =>
      this.#grpc.subscribe('/etcdserverpb.Watch/Watch', request, (response) => {
        resolve();
        for (const json of readNested(response, [RESPONSE.events, RESPONSE.eventKv, RESPONSE.kvValue])) {
          listener(JSON.parse(json.toString()) as BenchValue);
        }
      }),
    );
  }

  close(): Promise<void> {
    this.#grpc.close();
    return Promise.resolve();
  }

  #range(fields: string): Promise<Buffer> {
    return this.#grpc.call('/etcdserverpb.KV/Range', fields + encodeFlag(REQUEST.serializable));
  }
}
