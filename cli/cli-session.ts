import { RumeurError } from '../src/model/base/errors.ts';
import type { Config } from '../src/config/config.ts';
import type { Connection } from '../src/client/connection.ts';
import type { Database } from '../src/contract/database.ts';
import {
  findConfig,
  toTarget,
  resolveConfigTarget,
  resolveUrlTarget,
  type TargetPeer,
} from './target-peer.ts';
import type { CliEndpoint } from './connection.ts';
import type { ClusterInvoker } from '../src/client/cluster/cluster-invoker.ts';
import { findOtherPeer, hasDemoPort } from './find-other-peer.ts';
import { formatName, printDiagnostic } from './output.ts';
import { PROGRAM_NAME } from './program-name.ts';
import { needsTls, type CredentialOptions, resolveCredentials } from './security/credentials.ts';
import { hasDefaultPeer, DEFAULT_CONFIG_FILE, findDefaultConfig } from './find-default-config.ts';
import type { ArgsOf, OptionsOf, ReplyOf } from '../src/contract/operations/operation-map.ts';
import type { OptionalFields } from '../src/contract/shared-arguments.ts';
import type { Options } from '../src/contract/shared-options.ts';
import { retry } from '../src/plumbing/async/retry.ts';
import type { EndpointPool } from '../src/client/cluster/endpoint-pool.ts';
import { RETRY_KEY_PREFIX } from '../src/contract/retry-key-prefix.ts';
import { quoteArgument } from '../src/model/base/quote-argument.ts';

/** Delay between attempts to reconnect. */
const RECONNECT_DELAY_MS = 200;

const MISMATCH_HINT =
  'pass only addresses of one cluster to --url. If the cluster was replaced, run the command again';

const isUnreachable = ({ code }: RumeurError): boolean => code === 'PEER_UNREACHABLE';

/** The options that all commands take. */
export interface GlobalOptions extends CredentialOptions {
  readonly json: boolean;
  readonly bucket: string | undefined;
  readonly timeoutMs: number;
  /** One or more endpoints, separated by commas. */
  readonly url: string | undefined;
  /** Set only for read commands. As the user typed it. The peer validates it. */
  readonly consistency?: Options['consistency'];
}

/** Resolves the target peer of one command, and holds the connection to it. */
export class CliSession {
  readonly options: GlobalOptions;
  /** The config name or path, exactly as the user typed it. */
  readonly #config: string | undefined;
  readonly #defaultUrl: string | undefined;
  #connection: Connection | undefined;
  #invoker: ClusterInvoker | undefined;

  constructor(config: string | undefined, options: GlobalOptions, defaultUrl: string | undefined) {
    this.#config = config;
    this.options = options;
    this.#defaultUrl = defaultUrl;
  }

  get json(): boolean {
    return this.options.json;
  }

  /** The config name or path, exactly as the user typed it. */
  get configArgument(): string | undefined {
    return this.#config;
  }

  get hasPeer(): boolean {
    const namedPeer = this.#config ?? this.options.url ?? this.#defaultUrl;
    return namedPeer !== undefined || hasDefaultPeer();
  }

  get hasNamedConfig(): boolean {
    return this.#config !== undefined;
  }

  /** Whether `--url` or the environment names the peer, instead of a config. */
  get hasUrl(): boolean {
    return this.#urls.length > 0;
  }

  /** The start of a command line that targets the same peer, such as `rumeur config1`. Used in hints. */
  get self(): string {
    return this.#config === undefined ? PROGRAM_NAME : `${PROGRAM_NAME} ${quoteArgument(this.#config)}`;
  }

  /** The start of a command line that connects to the same peer, with the same address and credentials. */
  get command(): string {
    const { tokenFile, fingerprint, caFile } = this.options;
    const options = {
      '--url': this.hasUrl ? this.#urls.join() : undefined,
      '--token-file': tokenFile,
      '--fingerprint': fingerprint,
      '--ca-file': caFile,
    };
    const words = Object.entries(options).flatMap(([flag, value]) =>
      value === undefined ? [] : [flag, quoteArgument(value)],
    );
    return [this.self, ...words].join(' ');
  }

  /**
   * Loads the peer's config from its file and the environment.
   * @param addDefaults completes the fields of the file before they are validated
   * @throws RumeurError `CONFIG_INVALID`; `ARGUMENT_INVALID` if neither provides a config
   */
  async config(addDefaults?: (fields: unknown) => unknown): Promise<Config> {
    const { configFromEnv, loadConfig } = await import('../src/config/load-config.ts');
    const { EnvironmentOverrides } = await import('../src/config/environment.ts');
    const { env } = process;
    let file = this.#config;
    if (this.options.url === undefined) file ??= findDefaultConfig();
    if (file !== undefined) return loadConfig(findConfig(file), undefined, env, addDefaults);
    const overrides = new EnvironmentOverrides(env, { isOnlySource: true });
    // Only the `start` command prints the warnings about misspelled environment variables.
    const ignoreWarning = (): void => undefined;
    if (!overrides.isEmpty) return loadConfig(configFromEnv(env, ignoreWarning));
    throw new RumeurError(
      'ARGUMENT_INVALID',
      'no config was given, and the environment does not define one',
      {
        hint: `put a config before the command (${PROGRAM_NAME} config1 start), set the environment variable RUMEUR_PORT, or run this in a directory that contains ${DEFAULT_CONFIG_FILE}`,
      },
    );
  }

  /**
   * Returns the peer that the config describes, or the first endpoint of `--url`.
   * @throws RumeurError `CONFIG_INVALID`, `ARGUMENT_INVALID`
   */
  async target(): Promise<TargetPeer> {
    if (this.#config !== undefined) return resolveConfigTarget(findConfig(this.#config));
    const [url] = this.#urls;
    if (url !== undefined) return resolveUrlTarget(url);
    const defaultConfig = findDefaultConfig();
    if (defaultConfig !== undefined) return resolveConfigTarget(defaultConfig);
    return toTarget(await this.config(), 'the environment');
  }

  get #urls(): string[] {
    if (this.#config !== undefined) return [];
    const list = this.options.url ?? this.#defaultUrl;
    return list?.split(',').map((url) => url.trim()) ?? [];
  }

  /** Builds the options of an operation on a bucket. */
  eventOptions(more: OptionalFields<Options> = {}): OptionalFields<Options> {
    const { bucket, consistency } = this.options;
    // The fields that are undefined are not sent.
    return { bucket, consistency, ...more };
  }

  /** Like `eventOptions`, but transfers values as JSON text, so that numbers keep their precision. */
  rawOptions(more: OptionalFields<Options> = {}): OptionalFields<Options> & { raw: true } {
    return { ...this.eventOptions(more), raw: true };
  }

  /**
   * Connects to the first endpoint that responds. Set `hasSecret` if the request contains a secret. The CLI
   * then uses TLS and verifies the peer's identity even if it has no access token to send.
   * @param onlyUrl restricts the attempt to this endpoint
   * @throws the errors of `Connection.open` and `buildSecureAccess`
   */
  async connect({
    hasSecret = false,
    onlyUrl,
  }: { hasSecret?: boolean; onlyUrl?: string } = {}): Promise<Connection> {
    const target = await this.target();
    try {
      this.close();
      const { openFirst } = await import('./open-first.ts');
      const all = await this.#listEndpoints(target, { hasSecret });
      const endpoints = onlyUrl === undefined ? all : all.filter(({ url }) => url === onlyUrl);
      this.#connection = await openFirst(endpoints, this.options.timeoutMs);
      await this.#noteOtherPeer(target, this.#connection);
      return this.#connection;
    } catch (error) {
      throw await this.#addHint(error, target);
    }
  }

  /** The demo and copied configs have the ports of the sample configs, so a write can reach another peer. */
  async #noteOtherPeer(
    { url, name, isFromConfig, secureConfig }: TargetPeer,
    connection: Connection,
  ): Promise<void> {
    if (!isFromConfig || secureConfig || !hasDemoPort(url)) return;
    const other = await findOtherPeer(connection, name);
    if (!other) return;
    const origin = other.isDemo ? ' of the demo (npm start)' : '';
    printDiagnostic(`note: ${formatName(other.name)}${origin} has this port, and gets the command`);
  }

  /**
   * Connects with the library's client, which fails over between the endpoints. The caller must close it.
   * @throws the errors of `connect` and `buildSecureAccess`
   */
  async openDatabase(): Promise<Database> {
    const target = await this.target();
    const { connect } = await import('../src/client/connect.ts');
    try {
      const endpoints = await this.#listEndpoints(target, { hasSecret: false });
      const access = endpoints[0]?.access;
      return await connect({
        endpoints: endpoints.map(({ url }) => url),
        discover: false,
        waitForReady: false,
        timeoutMs: this.options.timeoutMs,
        ...(access && { token: access.token, tls: { agent: access.agent } }),
      });
    } catch (error) {
      throw await this.#addHint(error, target);
    }
  }

  async #listEndpoints(target: TargetPeer, { hasSecret }: { hasSecret: boolean }): Promise<CliEndpoint[]> {
    const { timeoutMs } = this.options;
    const targets = [target, ...this.#urls.slice(1).map(resolveUrlTarget)];
    const credentials = resolveCredentials(target, this.options);
    // If one endpoint needs TLS, all use it, so that a failover never continues without encryption.
    const usesTls = hasSecret || targets.some((peer) => needsTls(peer, credentials));
    let urls = targets.map(({ url }) => url);
    let access: CliEndpoint['access'];
    if (usesTls) {
      const { buildSecureAccess } = await import('./security/secure-access.ts');
      access = buildSecureAccess(target, credentials, timeoutMs);
      // Peers are listed with `http://` URLs, but a secure peer serves both protocols on the same port.
      urls = urls.map((url) => url.replace(/^http:/, 'https:'));
    }
    return [...new Set(urls)].map((url) => ({ url, access }));
  }

  /**
   * Runs a long-running command with the library's remote client, which reconnects, retries and resumes streams.
   * As in any other command, the first attempt to connect must succeed.
   * @throws the errors of `connect`, and those of `work`
   */
  async withInvoker<T>(work: (invoker: ClusterInvoker, pool: EndpointPool) => Promise<T>): Promise<T> {
    const target = await this.target();
    const { createRemoteClient } = await import('../src/client/cluster/remote-client.ts');
    const { createConnection } = await import('./connection.ts');
    const { timeoutMs } = this.options;
    try {
      const endpoints = await this.#listEndpoints(target, { hasSecret: false });
      const access = endpoints[0]?.access;
      const { pool, invoker } = createRemoteClient({
        endpoints,
        timeoutMs,
        outageHint: 'check that the peers are running',
        createConnection: (url) => createConnection({ url, access }, timeoutMs, { isLibrary: true }),
      });
      this.#invoker = invoker;
      await pool.open({ waitForReady: false });
      return await work(invoker, pool);
    } catch (error) {
      throw await this.#addHint(error, target);
    }
  }

  /**
   * Calls an operation, and retries until the timeout if the connection is lost. All attempts share one
   * idempotency key, so the operation is applied only once. They also use the same endpoint, because another
   * peer may not know the key.
   */
  async callIdempotent<N extends 'incr' | 'decr' | 'patch'>(
    event: N,
    args: ArgsOf<N>,
    options: OptionsOf<N>,
  ): Promise<ReplyOf<N>> {
    const deadline = performance.now() + this.options.timeoutMs;
    const idempotencyKey = RETRY_KEY_PREFIX + crypto.randomUUID();
    let client = await this.connect();
    const attempt = async (): Promise<ReplyOf<N>> => {
      if (!client.isOpen) client = await this.connect({ onlyUrl: client.url });
      return client.call(event, ...args, { idempotencyKey, ...options });
    };
    return retry(attempt, { shouldRetry: isUnreachable, delayMs: RECONNECT_DELAY_MS, deadline });
  }

  close(): void {
    void this.#invoker?.close();
    this.#connection?.close();
  }

  /**
   * Adds the CLI's hint to a failure to connect. If the peer's config is invalid, throws the config error
   * instead, because that is probably why the peer is not running.
   */
  async #addHint(error: unknown, { isFromConfig }: TargetPeer): Promise<unknown> {
    if (!(error instanceof RumeurError)) return error;
    if (error.code === 'CLUSTER_MISMATCH') {
      return new RumeurError(error.code, error.message, { hint: MISMATCH_HINT });
    }
    if (error.code !== 'PEER_UNREACHABLE') return error;
    // The config is loaded only to throw its error, if it is invalid.
    if (isFromConfig) await this.config();
    const defaultHint = isFromConfig
      ? `is it running? start it with: ${this.self} start`
      : 'is the peer running?';
    const hint = error.hint ?? defaultHint;
    return new RumeurError(error.code, error.message, { hint, cause: error, details: error.details });
  }
}
