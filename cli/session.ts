import { randomUUID } from 'node:crypto';
import { setTimeout as pause } from 'node:timers/promises';
import { RumeurError } from '../src/model/base/errors.js';
import type { Config } from '../src/config/config.js';
import type { Connection } from '../src/client/connection.js';
import type { Reply } from '../src/contract/operation.js';
import {
  findConfig,
  toTarget,
  resolveConfigTarget,
  resolveUrlTarget,
  type TargetPeer,
} from './target-peer.js';
import { PROGRAM_NAME } from './program-name.js';
import { needsTls, type CredentialOptions, resolveCredentials } from './security/credentials.js';
import { hasDefaultPeer, DEFAULT_CONFIG_FILE, findDefaultConfig } from './default-config.js';

/** Between two dials of a peer that was there, milliseconds. */
const RECONNECT_DELAY_MS = 200;

const isUnreachable = (error: unknown): boolean =>
  error instanceof RumeurError && error.code === 'PEER_UNREACHABLE';

/** The options that all commands take. */
export interface GlobalOptions extends CredentialOptions {
  readonly json: boolean;
  readonly bucket: string | undefined;
  readonly timeoutMs: number;
  readonly url: string | undefined;
  /** Only of commands that read. */
  readonly consistency?: string;
}

/** One run of one command: which peer it is for, and the connection to it. */
export class CliSession {
  readonly options: GlobalOptions;
  /** The config as the user wrote it. */
  readonly #config: string | undefined;
  readonly #defaultUrl: string | undefined;
  #client: Connection | undefined;

  constructor(config: string | undefined, options: GlobalOptions, defaultUrl: string | undefined) {
    this.#config = config;
    this.options = options;
    this.#defaultUrl = defaultUrl;
  }

  get json(): boolean {
    return this.options.json;
  }

  get hasPeer(): boolean {
    return (this.#config ?? this.options.url ?? this.#defaultUrl) !== undefined || hasDefaultPeer();
  }

  /** How another command for the same config begins. */
  get self(): string {
    return this.#config === undefined ? PROGRAM_NAME : `${PROGRAM_NAME} ${this.#config}`;
  }

  /** The config of the peer, from its file and the environment. @throws RumeurError `CONFIG_INVALID`, `ARGUMENT_INVALID` without either */
  async config(): Promise<Config> {
    const { configFromEnv, loadConfig } = await import('../src/config/load-config.js');
    const { EnvironmentOverrides } = await import('../src/config/environment.js');
    const { env } = process;
    const file = this.#config ?? (this.options.url === undefined ? findDefaultConfig() : undefined);
    if (file !== undefined) return loadConfig(findConfig(file), undefined, env);
    // Only `start` prints the warnings about misspelled variables.
    if (!new EnvironmentOverrides(env, true).isEmpty) return loadConfig(configFromEnv(env, () => undefined));
    throw new RumeurError('ARGUMENT_INVALID', 'there is no config, and nothing of one in the environment', {
      hint: `name a config before the command: ${PROGRAM_NAME} config1 start; or set a port: RUMEUR_PORT=3001 ${PROGRAM_NAME} start; or go where join has written ${DEFAULT_CONFIG_FILE}`,
    });
  }

  /** @throws RumeurError `CONFIG_INVALID`, `ARGUMENT_INVALID` */
  async target(): Promise<TargetPeer> {
    if (this.#config !== undefined) return resolveConfigTarget(findConfig(this.#config));
    const url = this.options.url ?? this.#defaultUrl;
    if (url !== undefined) return resolveUrlTarget(url);
    const defaultConfig = findDefaultConfig();
    return defaultConfig === undefined
      ? toTarget(await this.config(), 'the environment')
      : resolveConfigTarget(defaultConfig);
  }

  /** The options of an event that works on a bucket. */
  eventOptions(more: Readonly<Record<string, unknown>> = {}): Record<string, unknown> {
    const { bucket, consistency } = this.options;
    return {
      ...(bucket === undefined ? {} : { bucket }),
      ...(consistency === undefined ? {} : { consistency }),
      ...more,
    };
  }

  /** The same where values travel: as JSON text, so that every digit survives. */
  rawOptions(more: Readonly<Record<string, unknown>> = {}): Record<string, unknown> {
    return this.eventOptions({ raw: true, ...more });
  }

  /** With `hasSecret` the peer has to prove itself, token or not. @throws RumeurError as `openConnection` and `buildSecureEndpoint` */
  async connect({ hasSecret = false } = {}): Promise<Connection> {
    const target = await this.target();
    const { openConnection } = await import('./client.js');
    try {
      const credentials = resolveCredentials(target, this.options);
      const way =
        hasSecret || needsTls(target, credentials)
          ? (await import('./security/secure-endpoint.js')).buildSecureEndpoint(target, credentials)
          : target.url;
      this.#client = await openConnection(way, this.options.timeoutMs);
      return this.#client;
    } catch (error) {
      throw await this.#addHint(error, target);
    }
  }

  /** Asks again when the answer is lost, as long as any answer is waited for; what is asked for is done once all the same. */
  async callIdempotent(event: string, args: readonly unknown[], options: object): Promise<Reply> {
    const until = performance.now() + this.options.timeoutMs;
    const idempotencyKey = randomUUID();
    for (let client = await this.connect(); ; client = await this.#reconnect(until)) {
      try {
        return await client.call(event, ...args, { idempotencyKey, ...options });
      } catch (error) {
        if (!isUnreachable(error) || performance.now() > until) throw error;
      }
    }
  }

  async #reconnect(until: number): Promise<Connection> {
    for (;;) {
      try {
        return await this.connect();
      } catch (error) {
        if (!isUnreachable(error) || performance.now() > until) throw error;
        await pause(RECONNECT_DELAY_MS);
      }
    }
  }

  close(): void {
    this.#client?.close();
  }

  /** An unreachable peer may be one that does not start, for its config is wrong: then that is the news. */
  async #addHint(error: unknown, { isOwn }: TargetPeer): Promise<unknown> {
    if (!(error instanceof RumeurError) || error.code !== 'PEER_UNREACHABLE') return error;
    let hint = error.hint ?? 'is the peer running?';
    if (isOwn) {
      await this.config();
      hint = error.hint ?? `is it running? start it with: ${this.self} start`;
    }
    return new RumeurError(error.code, error.message, { hint, cause: error, details: error.details });
  }
}
