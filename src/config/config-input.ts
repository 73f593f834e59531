// Generated from the descriptions in schema.ts. To update it: npm run generate -- config-schema

/** The config as written in a file or passed to `Peer.open`. */
export interface ConfigInput {
  /** The JSON schema, for editors; ignored. */
  readonly $schema?: string | undefined;
  /** The name of this peer. It selects the default dataDir, so set dataDir before you change it. Default: the config file's name without .json. Without a file, peer-\<port>, or peer without a fixed port. */
  readonly name?: string | undefined;
  /** The TCP port; 0 lets the system choose. The command line requires it, and so does the library if host or advertise is set, or a permanent peer on disk has peers. Otherwise a peer without a port listens only if it has a security setting, on a free port. */
  readonly port?: number | undefined;
  /** The host name or IP address to listen on. If it is not a loopback address, security.mode defaults to required. Default: `"127.0.0.1"`. */
  readonly host?: string | undefined;
  /** The URL at which other peers reach this peer. Default: http:// with host and port. */
  readonly advertise?: string | undefined;
  /** The peers to link to, as URLs, "host:port" or ports on this machine. "dns:name:port" resolves to all A and AAAA records of a name, and "dns+srv:name" to its SRV records. The peer ignores its own address. Default: `[]`. */
  readonly peers?: readonly (string | number)[] | undefined;
  /** Additional host names that clients may send in the Host header. Ports are ignored. Default: `[]`. */
  readonly allowedHosts?: readonly string[] | undefined;
  /** The origins of other websites that may use this peer. Default: `[]`. */
  readonly allowedOrigins?: readonly string[] | undefined;
  /** The name of the cluster, or an object with the name and the path of its secret file. Default: `"rumeur"`. */
  readonly cluster?:
    | string
    | {
        /** Peers with different cluster names refuse each other. Default: `"rumeur"`. */
        readonly name?: string | undefined;
        /** A file with 1 to 4 secrets, one per line. A peer that knows one of the secrets can join without an invitation. */
        readonly secretFile?: string | undefined;
      }
    | undefined;
  /** Authentication of peers and clients. */
  readonly security?:
    | {
        /** required: the peer links only to members, over TLS, and asks clients for a token. off: any caller that reaches the port may read and write, unencrypted. permissive: a step between the two. The default is required on a shared HTTP server, if host is not a loopback address, or if any of these is set: cluster.secretFile, security.trustedPeers, security.anonymousGrants, security.jwt, trustedProxies, tls. Otherwise security is off, and the peer serves only this machine. A peer that was secure then refuses to start. */
        readonly mode?: 'off' | 'permissive' | 'required' | undefined;
        /** Fingerprints of peers that become members without an invitation. Default: `[]`. */
        readonly trustedPeers?: readonly string[] | undefined;
        /** The grants of clients without a token, such as "read catalog:*". Default: `[]`. */
        readonly anonymousGrants?: readonly string[] | undefined;
        /** Accepts JSON Web Tokens that the application signs. The cluster stores nothing for them. */
        readonly jwt?:
          | {
              /** A file with 1 to 4 public keys, in PEM. The peer rereads it every second. Set either this or jwksUrl. */
              readonly keyFile?: string | undefined;
              /** The URL of a JSON Web Key Set. The peer fetches it every minute, and for an unknown key id. */
              readonly jwksUrl?: string | undefined;
              /** The value that the claim "iss" must have. */
              readonly issuer: string;
              /** The value that the claim "aud" must have or include. */
              readonly audience: string;
              /** The grants of every JWT, such as `read,write carts:{sub}/*`. Its escaped subject replaces `{sub}`. */
              readonly grants: readonly string[];
              /** Maximum size of a JWT. A peer with its own port accepts HTTP headers that are larger by this much. Default: `8192`. */
              readonly tokenBytes?: number | undefined;
            }
          | undefined;
      }
    | undefined;
  /** The IP addresses or ranges of proxies whose X-Forwarded-For and X-Forwarded-Proto headers are trusted. Default: `[]`. */
  readonly trustedProxies?: readonly string[] | undefined;
  /** Your own certificates. The peer rereads the files every second. */
  readonly tls?:
    | {
        /** The certificate and its chain, in PEM. Default: a self-signed certificate that the peer renews itself. */
        readonly certFile?: string | undefined;
        /** The private key of the certificate, in PEM. */
        readonly keyFile?: string | undefined;
        /** One or more CA certificates, in PEM. A peer with a valid certificate from one of these CAs joins without an invitation. */
        readonly caFile?: string | undefined;
      }
    | undefined;
  /** The audit log of a secure peer. It is stored in the audit directory inside dataDir. */
  readonly audit?:
    | {
        /** Which events are recorded. Each level includes the earlier ones, and `administration` has logins and denied requests. Default: `"writes"`. */
        readonly level?: 'off' | 'administration' | 'writes' | 'reads' | undefined;
        /** How many rotated files of 16 MiB to keep, of each kind. Default: `8`. */
        readonly files?: number | undefined;
      }
    | undefined;
  /** The data directory, relative to the config file. Default: .rumeur/\<name>. */
  readonly dataDir?: string | undefined;
  /** What the data directory is, if the peer finds that it is a copy. moved: it is current, the original never runs again, and the peer keeps its id. restored: it may be old, and the peer rejoins its cluster with a new id. Default: a peer that has met others refuses to start. */
  readonly ifCopied?: 'moved' | 'restored' | undefined;
  /** Where data is stored. With memory, the data lasts only as long as the peer runs. Default: `"disk"`. */
  readonly storage?: 'disk' | 'memory' | undefined;
  /** When a write is acknowledged. fsync: once it is on disk. buffered: once the operating system has it. memory: immediately. Default: fsync, or memory if storage is memory. */
  readonly durability?: 'fsync' | 'buffered' | 'memory' | undefined;
  /** Whether this peer may disappear for good, as in an autoscaled application. Other peers never wait for it, dial it or make it a voter. Default: `false`. */
  readonly temporary?: boolean | undefined;
  /** How long a stopping temporary peer waits until a member has its writes on disk, in milliseconds. It then stops with QUORUM_NOT_REACHED. Default: `20000`. */
  readonly handoverTimeoutMs?: number | undefined;
  /** Up to 16 labels, such as { "shop": "lyon" }. The `on` selectors of a bucket choose its holders by their labels. */
  readonly labels?: Readonly<Record<string, string>> | undefined;
  /** The buckets by name, each with its conflict policy. The bucket "default" always exists. */
  readonly buckets?:
    | Readonly<
        Record<
          string,
          {
            /** How concurrent writes to a key are resolved. lww: the last write wins. fww: the first write wins and cannot be replaced. siblings: all values are kept until a write resolves them. counter: increments are summed. set: keys hold sets of strings, and an add wins over a concurrent remove. leader: an elected leader puts all writes in one order. record: values are objects, and the last write of each top-level field wins. Default: `"lww"`. */
            readonly policy?:
              'lww' | 'fww' | 'siblings' | 'counter' | 'set' | 'leader' | 'record' | undefined;
            /** The peers that hold the bucket: those whose labels match any of these selectors, such as "shop=lyon" or "zone=eu,role=hq". The first matching peer defines the bucket for the whole cluster. Afterwards, use `bucket update`. Default: every peer with this bucket in its config. */
            readonly on?: readonly string[] | undefined;
            /** The number of shards, which cannot change. Not for leader buckets and `default`. Default: not sharded. */
            readonly shards?: number | undefined;
            /** Sharded buckets only. The number of peers that hold each shard. Default: 2. */
            readonly replicas?: number | undefined;
            /** The TTL of the writes that name none, in milliseconds. Not for the policies fww, siblings and set. The first peer with this field sets it for the whole cluster. Afterwards, use `bucket update`. Default: no expiry. */
            readonly ttlMs?: number | undefined;
            /** Leader buckets only. The peers that bootstrap the bucket and elect its leader: a list of addresses, or a number. A number selects the first permanent peers by name, and the leader fills vacant places. Afterwards, use the `voters` command. Default: this peer and its `peers`, if they are three or five. */
            readonly voters?: readonly (string | number)[] | number | undefined;
            /** Leader buckets only. Whether a follower forwards writes, instead of rejecting them with NOT_LEADER. Default: true. */
            readonly forward?: boolean | undefined;
            /** The default of the option `acks` at this peer. With 1, a write waits for no other peer, and a leader bucket may lose it. Default: the near holders, or a majority of the voters. */
            readonly acks?: number | string | undefined;
            /** The default of the option `consistency` at this peer. With stale, it reads and checks conditions on its own copy. Default: linearizable in a leader bucket. */
            readonly consistency?: 'linearizable' | 'stale' | undefined;
          }
        >
      >
    | undefined;
  /** Scheduled backups. The peers that have this setting take each backup at one of them. */
  readonly backup?:
    | {
        /** Where backups are stored: a directory, relative to the config file, or s3://bucket/prefix. S3 uses the AWS_* environment variables. */
        readonly to: string;
        /** The interval between backups, in milliseconds. Default: `86400000`. */
        readonly everyMs?: number | undefined;
        /** The number of scheduled backups to keep. Default: `7`. */
        readonly keep?: number | undefined;
      }
    | undefined;
  /** The connectors by name. Each replicates buckets into another store, and runs at one of the peers that have it in their config. docs/guides/connectors.md lists the fields. */
  readonly connectors?:
    | Readonly<
        Record<
          string,
          {
            /** The keys to replicate. */
            readonly from: {
              /** The source bucket, or a pattern in which * matches any characters. */
              readonly bucket: string;
              /** Only keys that start with this text. Default: `""`. */
              readonly prefix?: string | undefined;
            };
            /** A module whose default export changes each record. */
            readonly transform?: string | undefined;
            /** The target. */
            readonly to:
              | {
                  /** The kind of target: postgres, redis, nats, webhook, rumeur or module. */
                  readonly type: 'postgres';
                  /** The URL of the server. Use urlFile if it has a password. */
                  readonly url?: string | undefined;
                  /** A file that contains the URL of the server. */
                  readonly urlFile?: string | undefined;
                  /** A PEM file with the CA of the server's certificate. */
                  readonly caFile?: string | undefined;
                  /** A PEM file with a client certificate. */
                  readonly certFile?: string | undefined;
                  /** A PEM file with the key of the client certificate. */
                  readonly keyFile?: string | undefined;
                  /** The target table. The name is case-sensitive. */
                  readonly table: string;
                  /** Writes these fields of each value to the columns of an existing table. */
                  readonly columns?: readonly string[] | undefined;
                }
              | {
                  /** The kind of target: postgres, redis, nats, webhook, rumeur or module. */
                  readonly type: 'redis';
                  /** The URL of the server. Use urlFile if it has a password. */
                  readonly url?: string | undefined;
                  /** A file that contains the URL of the server. */
                  readonly urlFile?: string | undefined;
                  /** A PEM file with the CA of the server's certificate. */
                  readonly caFile?: string | undefined;
                  /** A PEM file with a client certificate. */
                  readonly certFile?: string | undefined;
                  /** A PEM file with the key of the client certificate. */
                  readonly keyFile?: string | undefined;
                  /** The text before \<bucket>:\<key>. Defaults to \<connector>:. */
                  readonly keyPrefix?: string | undefined;
                }
              | {
                  /** The kind of target: postgres, redis, nats, webhook, rumeur or module. */
                  readonly type: 'nats';
                  /** The URL of the server. Use urlFile if it has a password. */
                  readonly url?: string | undefined;
                  /** A file that contains the URL of the server. */
                  readonly urlFile?: string | undefined;
                  /** A PEM file with the CA of the server's certificate. */
                  readonly caFile?: string | undefined;
                  /** A PEM file with a client certificate. */
                  readonly certFile?: string | undefined;
                  /** A PEM file with the key of the client certificate. */
                  readonly keyFile?: string | undefined;
                  /** The text before .\<bucket>.\<key> in each subject. */
                  readonly subject: string;
                  /** Starts TLS before the greeting, as a TLS proxy requires. */
                  readonly tlsFirst?: boolean | undefined;
                }
              | {
                  /** The kind of target: postgres, redis, nats, webhook, rumeur or module. */
                  readonly type: 'webhook';
                  /** The URL of the server. Use urlFile if it has a password. */
                  readonly url?: string | undefined;
                  /** A file that contains the URL of the server. */
                  readonly urlFile?: string | undefined;
                  /** A PEM file with the CA of the server's certificate. */
                  readonly caFile?: string | undefined;
                  /** A PEM file with a client certificate. */
                  readonly certFile?: string | undefined;
                  /** A PEM file with the key of the client certificate. */
                  readonly keyFile?: string | undefined;
                  /** A file with the signing secrets ("whsec_..."), one per line. */
                  readonly secretFile: string;
                  /** The maximum number of requests in flight. Default: `8`. */
                  readonly concurrency?: number | undefined;
                  /** The time limit of a request. Default: `15000`. */
                  readonly requestTimeoutMs?: number | undefined;
                }
              | {
                  /** The kind of target: postgres, redis, nats, webhook, rumeur or module. */
                  readonly type: 'rumeur';
                  /** Peers of the target. Default: this cluster. */
                  readonly endpoints?: readonly string[] | undefined;
                  /** The target bucket, with the policy lww or leader. */
                  readonly bucket: string;
                  /** Text to put before each key. Default: `""`. */
                  readonly keyPrefix?: string | undefined;
                  /** How many holders of the target bucket must have a batch on disk. With 1, that is the peer that executes the write. Use 0 for in-memory peers. Default: `"majority"`. */
                  readonly acks?: 0 | 1 | 'majority' | 'all' | undefined;
                  /** A file with a client token for a secure target. */
                  readonly tokenFile?: string | undefined;
                  /** The output of `fingerprint --cluster` at the target. */
                  readonly fingerprint?: string | undefined;
                  /** A file with the CA of the target's certificates. */
                  readonly caFile?: string | undefined;
                }
              | {
                  /** The kind of target: postgres, redis, nats, webhook, rumeur or module. */
                  readonly type: 'module';
                  /** A module whose default export is a function that returns a sink. */
                  readonly module: string;
                  /** The argument of that function. */
                  readonly options?: Readonly<Record<string, unknown>> | undefined;
                };
            /** How the connector groups records for the target. */
            readonly batch?:
              | {
                  /** The number of records at which a batch is full. Default: `2000`. */
                  readonly maxRecords?: number | undefined;
                  /** How long a batch may wait for more records, in milliseconds. Default: `0`. */
                  readonly maxDelayMs?: number | undefined;
                }
              | undefined;
            /** The longest outage after which the connector resumes without a full copy, in milliseconds. Default: `86400000`. */
            readonly retentionMs?: number | undefined;
            /** The time limit of one call to the target, in milliseconds. Default: `60000`. */
            readonly timeoutMs?: number | undefined;
            /** The time limit of the transform, in milliseconds. Default: `10000`. */
            readonly transformTimeoutMs?: number | undefined;
            /** The connector stops instead of exceeding this many dead letters. Default: `1000`. */
            readonly maxDeadLetters?: number | undefined;
            /** How long a dead runner keeps its lock, in milliseconds. Default: `10000`. */
            readonly lockTtlMs?: number | undefined;
          }
        >
      >
    | undefined;
  /** Peer discovery, replication and failure detection. */
  readonly gossip?:
    | {
        /** Whether peers share addresses and dial them. If false, a peer dials only its `peers` and those of addPeer. Default: `true`. */
        readonly discovery?: boolean | undefined;
        /** The maximum number of other peers in a full mesh. In a larger cluster, each links to only a few. Default: `12`. */
        readonly fullMeshMaxPeers?: number | undefined;
        /** The target number of links per peer beyond fullMeshMaxPeers. A peer dials below 75% of it, and accepts links up to 150%. Default: `5`. */
        readonly activeViewSize?: number | undefined;
        /** The minimum and maximum interval between anti-entropy rounds, in milliseconds. It doubles while there is nothing to fetch, and jitter shortens it by up to half. Default: `[1000,15000]`. */
        readonly antiEntropyMs?: readonly [number, number] | undefined;
        /** How far ahead of the local clock another peer's clock may be, in milliseconds. Later writes are deferred. Default: `60000`. */
        readonly maxClockDriftMs?: number | undefined;
        /** How long a link may be silent before the peer pings it, in milliseconds. Default: `5000`. */
        readonly pingMs?: number | undefined;
        /** How long a link may be silent before the peer closes it, in milliseconds. A dial may take a third of this, and at least 5 seconds. Must be at least pingMs. Default: `15000`. */
        readonly pingTimeoutMs?: number | undefined;
        /** The initial and maximum delay before redialling an address, in milliseconds. The delay doubles after each failure, with jitter. Default: `[200,15000]`. */
        readonly dialBackoffMs?: readonly [number, number] | undefined;
        /** How often a peer with a durable store announces which writes it has on disk, in milliseconds. The interval grows in proportion beyond 10 members, and is 12 times as long while no tombstone or handover waits. Default: `5000`. */
        readonly durableWatermarkIntervalMs?: number | undefined;
        /** How long tombstone garbage collection waits for a silent member, in milliseconds. It is also the retention time of departed peers and other unused records. Use the same value at all peers. Must be at least durableWatermarkIntervalMs. Default: `604800000`. */
        readonly evictAfterMs?: number | undefined;
      }
    | undefined;
  /** The timing of leader buckets. Use the same values at all voters. */
  readonly leader?:
    | {
        /** How often an idle leader sends a heartbeat to the voters, in milliseconds. Default: `100`. */
        readonly heartbeatMs?: number | undefined;
        /** How long a voter waits without hearing from the leader before it starts an election, in milliseconds. Each wait is randomly extended by up to 50%. Must be at least twice heartbeatMs. Default: `500`. */
        readonly electionTimeoutMs?: number | undefined;
      }
    | undefined;
  /** Resource limits. */
  readonly limits?:
    | {
        /** Maximum value size, in bytes of JSON text. A binary value may be up to three quarters of this. Default: `8388608`. */
        readonly valueBytes?: number | undefined;
        /** Maximum nesting depth of arrays and objects in a value. Default: `256`. */
        readonly valueDepth?: number | undefined;
        /** Maximum number of links to other peers. Default: `256`. */
        readonly links?: number | undefined;
        /** Maximum number of connected Socket.IO clients. Default: `1000`. */
        readonly clients?: number | undefined;
        /** Maximum number of watches and subscriptions per client. Default: `10000`. */
        readonly watchesPerClient?: number | undefined;
        /** Secure peers only: maximum number of connections per IP address. Trusted proxies are exempt. Default: `256`. */
        readonly connectionsPerAddress?: number | undefined;
        /** Secure peers only: new connections per second per IP address, with bursts of twice as many. Further ones wait. Default: `100`. */
        readonly connectsPerSecond?: number | undefined;
        /** Secure peers only: failed authentications per second per IP address, with bursts of 20 times as many. Further ones are throttled. Default: `5`. */
        readonly failuresPerSecond?: number | undefined;
        /** Secure peers only: the quota shared by all clients that use the same token. */
        readonly token?:
          | {
              /** Socket.IO events and HTTP requests per second, with bursts of twice as many. With a JWT, each item of a list counts. Default: `100000`. */
              readonly operationsPerSecond?: number | undefined;
              /** Bytes received and sent per second, with bursts of twice as many. Default: `268435456`. */
              readonly bytesPerSecond?: number | undefined;
              /** Maximum number of open watches, subscriptions and change feeds. Default: `10000`. */
              readonly watches?: number | undefined;
              /** Maximum number of concurrent Socket.IO clients and HTTP requests. Default: `512`. */
              readonly connections?: number | undefined;
              /** Maximum number of operations waiting for the disk, a quorum, a leader or a lock. Default: `2500`. */
              readonly pendingRequests?: number | undefined;
            }
          | undefined;
        /** The quota shared by all clients whose JWTs have the same subject. */
        readonly subject?:
          | {
              /** Socket.IO events and HTTP requests per second, with bursts of twice as many. With a JWT, each item of a list counts. Default: `1000`. */
              readonly operationsPerSecond?: number | undefined;
              /** Bytes received and sent per second, with bursts of twice as many. Default: `4194304`. */
              readonly bytesPerSecond?: number | undefined;
              /** Maximum number of open watches, subscriptions and change feeds. Default: `32`. */
              readonly watches?: number | undefined;
              /** Maximum number of concurrent Socket.IO clients and HTTP requests. Default: `32`. */
              readonly connections?: number | undefined;
              /** Maximum number of operations waiting for the disk, a quorum, a leader or a lock. Default: `250`. */
              readonly pendingRequests?: number | undefined;
              /** Maximum number of keys and set members under each write grant of a subject. Each peer counts its own copies. Default: `10000`. */
              readonly storedKeys?: number | undefined;
              /** Maximum size of those keys and their values. Default: `16777216`. */
              readonly storedBytes?: number | undefined;
            }
          | undefined;
        /** Secure peers only: the quota per IP address for clients without a token. */
        readonly anonymous?:
          | {
              /** Socket.IO events and HTTP requests per second, with bursts of twice as many. With a JWT, each item of a list counts. Default: `100`. */
              readonly operationsPerSecond?: number | undefined;
              /** Bytes received and sent per second, with bursts of twice as many. Default: `1048576`. */
              readonly bytesPerSecond?: number | undefined;
              /** Maximum number of open watches, subscriptions and change feeds. Default: `32`. */
              readonly watches?: number | undefined;
              /** Maximum number of concurrent Socket.IO clients and HTTP requests. Default: `32`. */
              readonly connections?: number | undefined;
              /** Maximum number of operations waiting for the disk, a quorum, a leader or a lock. Default: `100`. */
              readonly pendingRequests?: number | undefined;
            }
          | undefined;
        /** Maximum number of writes waiting for the disk. Further writes fail with OVERLOADED. Default: `10000`. */
        readonly pendingWrites?: number | undefined;
        /** The JavaScript heap usage, in percent, at which the peer starts to reject new keys with MEMORY_FULL. It warns 15 percentage points earlier. Default: `65`. */
        readonly heapPercent?: number | undefined;
        /** Maximum memory for recent values and their index. An embedded peer keeps up to half of it in the JavaScript heap, as parsed values. 0 disables the cache. Default: `16777216`. */
        readonly valueCacheBytes?: number | undefined;
        /** Maximum number of concurrent values per key in a siblings bucket. Default: `64`. */
        readonly siblings?: number | undefined;
        /** Maximum total size of idempotency records. A caller that has used half gets RATE_LIMITED for new keys. Default: `134217728`. */
        readonly idempotencyBytes?: number | undefined;
      }
    | undefined;
  /** Logging. The log goes to standard error. */
  readonly log?:
    | {
        /** The lowest level that is logged. Default: `"info"`. */
        readonly level?: 'silent' | 'fatal' | 'error' | 'warn' | 'info' | 'debug' | 'trace' | undefined;
        /** The log format. Default: pretty on a terminal, otherwise json. */
        readonly format?: 'pretty' | 'json' | undefined;
        /** Whether to log the key of each write, the peer that made it and the neighbour that sent it, at a limited rate. Values are never logged. Default: `false`. */
        readonly writes?: boolean | undefined;
        /** A call that takes this many milliseconds is logged as `slow-call`, at a limited rate. Default: `100`. */
        readonly slowCallMs?: number | undefined;
      }
    | undefined;
}
