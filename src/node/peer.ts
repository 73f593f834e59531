/// <reference lib="esnext.disposable" preserve="true" />
import type { PeerId } from '../model/base/ids.js';
import type { Leadership, QuorumRecoveryResult } from '../model/consensus/leadership.js';
import type { ConfigInput } from '../config/config.js';
import { loadConfig } from '../config/load-config.js';
import { type AbortOption, signalIn } from '../client/abort.js';
import type { BucketComparison, VerifyOptions } from '../contract/types/comparison.js';
import { Gate } from '../client/call-guard.js';
import { type AsyncStream, itemsOf } from '../client/async-stream.js';
import type { LeaderOption } from '../contract/types/locks.js';
import { PeerLocks } from '../client/locks/locks.js';
import { recoverQuorum, setVoters } from '../services/consensus/voters.js';
import { PeerNode } from './peer-node.js';
import { Snapshot } from '../client/snapshot.js';
import { PeerBucket } from '../client/peer-bucket.js';
import { PeerData } from '../client/peer-data.js';
import { checkOptions, NO_OPTIONS } from '../client/peer-input.js';
import type { AsValue, BucketOption, Json, Message, OpenOptions } from '../contract/types/options.js';
import { checkSchema, type InputOf, type OutputOf, type StandardSchema } from '../client/bucket-schema.js';
import type { AttachedServerConfig } from './attached-server-config.js';
import { extractServer } from './extract-server.js';
import type { PeerInfo, Status, SyncCheck } from '../contract/types/status.js';
import type { RecentMetrics, ClusterStatus, Trace } from '../contract/types/diagnostics.js';
import type { TopicMessage } from '../contract/types/events.js';
import { checkKey, checkString, decodeValue, encodeValue } from '../contract/values.js';
import { WatchStream } from '../client/watch-stream.js';
import type { InviteResult, InviteOptions, JoinResult } from '../contract/types/admission.js';
import type { NewToken, TokenInfo, TokenOptions } from '../contract/types/tokens.js';

/**
 * A peer in this process: it serves its port, gossips with the peers of its config and keeps its copy of the data.
 *
 * ```ts
 * const peer = await Peer.open({ port: 3001, peers: ['localhost:3002'] });
 * await peer.set('Ville', 'Lyon');
 * await peer.close();
 * ```
 *
 * Every method fails with a `RumeurError`, whose `code` is stable; one that was given up by its `signal`, with the signal's reason.
 */
export class Peer extends PeerData {
  /** Locks over the whole cluster: `await peer.locks.request('backup', async (lock) => ...)`. */
  readonly locks: PeerLocks;
  readonly #node: PeerNode;
  readonly #gate: Gate;

  private constructor(node: PeerNode) {
    const gate = new Gate();
    super(node.services, node.config.limits, gate);
    this.#gate = gate;
    this.#node = node;
    this.locks = new PeerLocks(node.services, gate);
  }

  /**
   * Opens the store, listens on the port and begins to dial the peers of the config.
   *
   * With a `server` instead of a port it shares that of a program, which goes on answering everything else, and is left open by
   * `close`: the peer handles only paths under `/rumeur/`. Socket.IO clients pass
   * `{ path: '/rumeur/socket.io/' }`. The server may listen already, or later.
   * @param config the path of a config file, or its content (then paths are relative to the working directory)
   * @throws RumeurError `CONFIG_INVALID`, `IN_USE` (port or data directory), `DISK_FAILED`
   */
  static async open(
    config: string | ConfigInput | AttachedServerConfig,
    options: OpenOptions = {},
  ): Promise<Peer> {
    const { config: own, server } = extractServer(config);
    return new Peer(await PeerNode.open(await loadConfig(own), options.clock ?? Date.now, { server }));
  }

  /** Names this peer across restarts: 21 characters. */
  get id(): PeerId {
    return this.#node.services.cluster.peerId;
  }

  /** What people call this peer. */
  get name(): string {
    return this.#node.config.name;
  }

  /** The port listened on, also where the config says 0; 0 while a server that it shares does not listen yet. */
  get port(): number {
    return this.#node.ownAddress.port;
  }

  /** Where this peer is reached; empty while a server that it shares does not listen yet. */
  get url(): string {
    return this.#node.ownAddress.url;
  }

  /**
   * A bucket with methods of its own. With a `schema`, of any library that follows Standard Schema, its values have the type that this says, and
   * are checked. @throws `BUCKET_UNKNOWN`, `ARGUMENT_INVALID`
   */
  bucket<S extends StandardSchema>(
    name: string,
    options: { readonly schema: S },
  ): PeerBucket<OutputOf<S>, InputOf<S>>;
  bucket<T = Json>(name: string, options?: { readonly schema?: StandardSchema<unknown, T> }): PeerBucket<T>;
  bucket(name: string, { schema }: { readonly schema?: StandardSchema } = {}): PeerBucket<unknown> {
    checkString(name, 'the name of a bucket');
    this.#node.services.kv.policy(name);
    if (schema !== undefined) checkSchema(schema);
    return new PeerBucket(this, name, schema);
  }

  /** Links to a further peer, now and after a restart: a url, `host:port`. @throws `ARGUMENT_INVALID` */
  addPeer(url: string, options: AbortOption = NO_OPTIONS): Promise<void> {
    return this.#gate.attempt(options, () => {
      checkString(url, 'the url of a peer');
      checkOptions(options, []);
      return this.#node.services.cluster.addPeer(url);
    });
  }

  /** Creates an invitation that admits one peer to this secure cluster. @throws `SECURITY_DISABLED` at a peer with security off, `ARGUMENT_INVALID` */
  invite(options: AbortOption & InviteOptions = NO_OPTIONS): Promise<InviteResult> {
    return this.#gate.attempt(options, () => {
      checkOptions(options, ['ttlMs', 'url']);
      return this.#node.services.cluster.invite(options);
    });
  }

  /**
   * Becomes a member by an invitation, for good; members that this peer has already come along.
   * @throws `SECURITY_DISABLED` at a peer with security off, `ARGUMENT_INVALID`, `PEER_UNREACHABLE`, `PEER_REFUSED`, `CLOCK_DRIFT`, `CLUSTER_MISMATCH`
   */
  join(invitation: string, options: AbortOption = NO_OPTIONS): Promise<JoinResult> {
    return this.#gate.attempt(options, () => {
      checkString(invitation, 'an invitation');
      checkOptions(options, []);
      return this.#node.services.cluster.join(invitation);
    });
  }

  /** Makes a token for clients, good at all members; several may have one name. @throws `SECURITY_DISABLED` at a peer with security off, `ARGUMENT_INVALID` */
  createToken(name: string, options: AbortOption & TokenOptions): Promise<NewToken> {
    return this.#gate.attempt(options, () => {
      checkString(name, 'the name of a token');
      checkOptions(options, ['grants', 'ttlMs']);
      return this.#node.services.tokens().create(name, options);
    });
  }

  /** Those that are not revoked, expired ones too, the oldest first. @throws `SECURITY_DISABLED` at a peer with security off */
  tokens(): Promise<TokenInfo[]> {
    return this.#gate.attempt(null, () => this.#node.services.tokens().list());
  }

  /** Revokes all tokens of a name, or the one with this id, and ends their sessions. @throws `SECURITY_DISABLED` at a peer with security off, `NOT_FOUND` */
  revokeToken(nameOrId: string, options: AbortOption = NO_OPTIONS): Promise<{ count: number }> {
    return this.#gate.attempt(options, () => {
      checkString(nameOrId, 'the name or id of a token');
      checkOptions(options, []);
      return this.#node.services.tokens().revoke(nameOrId);
    });
  }

  /**
   * Forgets a peer, by its url, name or id, and keeps it out of here until `addPeer`. With `evict`, for one that will not come
   * back, all peers do, and no tombstone waits for it any more. @throws `NOT_FOUND`, `ARGUMENT_INVALID`; `INVALID_STATE` for evicting a linked voter
   */
  removePeer(
    peer: string,
    options: AbortOption & { readonly evict?: boolean | undefined } = NO_OPTIONS,
  ): Promise<void> {
    return this.#gate.attempt(options, () => {
      checkString(peer, 'the url, name or id of a peer');
      checkOptions(options, ['evict']);
      return this.#node.services.cluster.removePeer(peer, options.evict === true);
    });
  }

  /** Who leads a bucket and who votes, as far as this peer knows. @throws `UNSUPPORTED_BY_POLICY`, `BUCKET_UNKNOWN` */
  voters(options: Pick<LeaderOption, 'bucket'> = NO_OPTIONS): Promise<Leadership> {
    return this.#gate.attempt(null, () => {
      checkOptions(options, ['bucket']);
      return this.#node.services.consensus.bucket(options.bucket).leadership;
    });
  }

  /**
   * Makes these peers, by url, name or id, the voters of a bucket. It takes a majority of the old ones and of the new, and loses nothing.
   * @throws those of `voters`, and `ARGUMENT_INVALID`, `NOT_FOUND`, `PEER_UNREACHABLE`, `NOT_LEADER`, `CONFIG_CHANGE_IN_PROGRESS`, `CATCHING_UP`, `OUTCOME_UNKNOWN`
   */
  setVoters(peers: Iterable<string>, options: LeaderOption = NO_OPTIONS): Promise<Leadership> {
    return this.#gate.attempt(options, () => {
      checkOptions(options, ['bucket']);
      return setVoters(this.#node.services, peers, options);
    });
  }

  /**
   * Makes this peer the only voter of a bucket whose majority is permanently lost. Acknowledged writes that
   * only the lost voters had are lost.
   * @throws `ARGUMENT_INVALID`, `INVALID_STATE` while a majority is there, `CATCHING_UP`
   */
  recoverQuorum(
    options: AbortOption & { readonly bucket: string; readonly acceptDataLoss: true },
  ): Promise<QuorumRecoveryResult> {
    return this.#gate.attempt(options, () => {
      checkOptions(options, ['bucket', 'acceptDataLoss']);
      return recoverQuorum(this.#node.services, options);
    });
  }

  /** Compares with every linked peer now, and tells whether all are in sync; `status` then says who is how far behind. */
  checkSync(options: AbortOption = NO_OPTIONS): Promise<SyncCheck> {
    return this.#gate.attempt(options, () => {
      checkOptions(options, []);
      return this.#node.services.cluster.checkSync();
    });
  }

  /**
   * Compares the data with linked peers, entry by entry, and says what differs; nothing is changed. Takes a few round
   * trips for each bucket, and more where much differs. Empty without a linked peer.
   * @throws `ARGUMENT_INVALID`, `BUCKET_UNKNOWN`, `NOT_FOUND` for a peer that is not known, `PEER_UNREACHABLE` for one without a link, `OVERLOADED`
   */
  verify(options: VerifyOptions & AbortOption = NO_OPTIONS): Promise<BucketComparison[]> {
    return this.#gate.attempt(options, () => {
      checkOptions(options, ['peer', 'bucket']);
      if (options.peer !== undefined) checkString(options.peer, 'the url, name or id of a peer');
      return this.#node.services.cluster.verify(options);
    });
  }

  /**
   * Resolves when this peer has fetched what the others had when it was opened, and knows the leaders of its buckets, as `/readyz` sees it: at once where there are no
   * others, and after 10 seconds without those that do not answer.
   * @param options `timeoutMs`: how long to wait at most. Default: until it is so @throws `TIMEOUT`
   */
  whenSynced(options: AbortOption & { readonly timeoutMs?: number | undefined } = NO_OPTIONS): Promise<void> {
    return this.#gate.attempt(options, () => {
      checkOptions(options, ['timeoutMs']);
      return this.#node.services.status.whenReady(options.timeoutMs ?? Infinity);
    });
  }

  /**
   * Everything as it is now, for as long as it is read: what is written meanwhile is not in it. It costs what is replaced until it is closed.
   * @throws `DISK_FAILED`; `OVERLOADED` if 1,024 snapshots are open; in its reads `OVERLOADED` when more than
   * 64 MiB have been replaced
   */
  snapshot(options: AbortOption = NO_OPTIONS): Promise<Snapshot> {
    return this.#gate.attempt(options, async () => {
      checkOptions(options, []);
      return new Snapshot(await this.#node.services.kv.snapshot(), this.#gate);
    });
  }

  /**
   * Tells whoever listens to a topic now, at any peer: at most once, and nothing is kept. @param message JSON or bytes
   * @throws `ARGUMENT_INVALID`, `KEY_EMPTY`, `KEY_TOO_LONG`, `VALUE_INVALID`, `VALUE_TOO_LARGE`
   */
  publish<T>(topic: string, message: T & AsValue<T>): Promise<void> {
    return this.#gate.attempt(null, () => {
      const { services, config } = this.#node;
      checkKey(topic, config.limits);
      services.pubsub.publish(topic, encodeValue(message, config.limits));
    });
  }

  /**
   * What is published from now on to the topics that `pattern` means, until the loop is left. @param pattern `*` stands for any characters
   * @throws `WATCH_OVERFLOW` when more than 64 MiB have not been read
   */
  subscribe<T = Json>(pattern: string, options: AbortOption = NO_OPTIONS): AsyncStream<Message<T>> {
    this.#gate.check();
    checkKey(pattern);
    checkOptions(options, []);
    const stream = new WatchStream<TopicMessage>((push) => {
      const stop = this.#node.services.pubsub.subscribe(pattern, (one) => push(one, one.message.length));
      const forget = this.#gate.whenShut(() => stream.end());
      return () => {
        forget();
        stop();
      };
    });
    return itemsOf(stream, signalIn(options), ({ message, ...about }) => ({
      ...about,
      message: decodeValue(message) as T,
    }));
  }

  /** The other peers, linked or remembered, in the order of their urls. */
  getPeers(): Promise<PeerInfo[]> {
    return this.#gate.attempt(null, () => this.#node.services.cluster.getPeers());
  }

  /** This peer and how far it is in sync with those that it is linked to. */
  status(): Promise<Status> {
    return this.#gate.attempt(null, () => this.#node.services.status.status());
  }

  /** Asks all peers how they are, over the links that there are. It takes a round trip to the farthest, and a second where one does not answer. */
  clusterStatus(options: AbortOption = NO_OPTIONS): Promise<ClusterStatus> {
    return this.#gate.attempt(options, () => {
      checkOptions(options, []);
      return this.#node.services.diagnostics.monitor.clusterStatus();
    });
  }

  /**
   * Who had a write after how many milliseconds, from whom, over how many hops. Each peer remembers that of its last 5,000 writes at least.
   * @param version as `set` answers it. @throws `ARGUMENT_INVALID`, `BUCKET_UNKNOWN`, `OVERLOADED`
   */
  trace(version: string, options: BucketOption = NO_OPTIONS): Promise<Trace> {
    return this.#gate.attempt(options, async () => {
      checkOptions(options, ['bucket']);
      return (await this.#node.dispatcher.call('trace', [version], { bucket: options.bucket }))
        .value as Trace;
    });
  }

  /** The last ten minutes of this peer, a point for every two seconds. */
  recentMetrics(): Promise<RecentMetrics> {
    return this.#gate.attempt(null, () => this.#node.services.diagnostics.monitor.recentMetrics());
  }

  /** Flushes, says goodbye to the others and releases port and store. May be called again. */
  async close(): Promise<void> {
    this.#gate.shut();
    await this.#node.close();
  }

  /** Closes it at the end of a block: `await using peer = await Peer.open(config)`. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }
}
