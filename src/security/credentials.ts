import { createPrivateKey, X509Certificate } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import { createSecureContext, type SecureContext } from 'node:tls';
import { isDeepStrictEqual } from 'node:util';
import { RumeurError, toRumeurError } from '../model/base/errors.js';
import type { LogEvent } from '../replica/core/inputs-and-effects.js';
import { getErrorCode } from '../storage/disk-errors.js';
import { MAX_SECRETS } from '../protocol/peer-authentication.js';
import type { Config } from '../config/config.js';
import { getKeyFilePaths, readIfExists, writeAtomically } from './key-files.js';
import { ensureOwnCertificate } from './certificate-renewal.js';

/** Files are read again so often, milliseconds: a watch would miss the links that Kubernetes and certbot swap. */
const RELOAD_INTERVAL_MS = 1_000;
/** The peer's own certificate is looked at when the clock has moved so far, either way. */
const RENEWAL_CHECK_MS = 3_600_000;
/** Whoever we dial gets a MAC, and may guess at home. */
const MIN_SECRET_LENGTH = 32;

interface CredentialFiles {
  readonly cert: string;
  readonly key: string;
  readonly ca: string | undefined;
  readonly secrets: readonly string[];
}

export interface SecurityHooks {
  /** Milliseconds since 1970. */
  readonly clock: () => number;
  readonly onLog: (note: LogEvent) => void;
}

/** Certificate, CA and secrets, as their files have them now. Links that stand are left alone by a change; a wrong file changes nothing. */
export class Credentials {
  readonly #config: Config;
  readonly #key: string;
  readonly #hooks: SecurityHooks;
  #own = { cert: '', checkedAt: -Infinity };
  #current!: { readonly files: CredentialFiles; readonly context: SecureContext; readonly expiresAt: number };
  #lastError = '';
  #timer: NodeJS.Timeout | undefined;

  private constructor(config: Config, key: string, hooks: SecurityHooks) {
    this.#config = config;
    this.#key = key;
    this.#hooks = hooks;
  }

  /** @param key the peer's own, in PEM. @throws RumeurError `CONFIG_INVALID` */
  static async open(config: Config, key: string, hooks: SecurityHooks): Promise<Credentials> {
    const credentials = new Credentials(config, key, hooks);
    credentials.#own.cert = (await readIfExists(getKeyFilePaths(config.dataDir).certificate)) ?? '';
    credentials.#apply(await credentials.#read());
    credentials.#timer = setTimeout(() => void credentials.#refresh(), RELOAD_INTERVAL_MS).unref();
    return credentials;
  }

  /** TLS 1.3 alone, for clients and peers alike. */
  get context(): SecureContext {
    return this.#current.context;
  }

  /** Of the certificate, milliseconds since 1970. */
  get expiresAt(): number {
    return this.#current.expiresAt;
  }

  get secrets(): readonly string[] {
    return this.#current.files.secrets;
  }

  close(): void {
    clearTimeout(this.#timer);
    this.#timer = undefined;
  }

  async #refresh(): Promise<void> {
    const { onLog } = this.#hooks;
    try {
      const files = await this.#read();
      if (!isDeepStrictEqual(files, this.#current.files)) {
        this.#apply(files);
        onLog({
          level: 'info',
          event: 'credentials-changed',
          message: 'took a new certificate, CA or secret',
        });
      }
      this.#lastError = '';
    } catch (thrown) {
      const message = `${toRumeurError(thrown).message}; going on with what was read before`;
      if (message !== this.#lastError) onLog({ level: 'warn', event: 'credentials-refused', message });
      this.#lastError = message;
    }
    this.#timer?.refresh();
  }

  async #read(): Promise<CredentialFiles> {
    const { tls, cluster } = this.#config;
    return {
      cert: (await readConfiguredFile('tls.certFile', tls.certFile)) ?? (await this.#renewOwnCertificate()),
      key: (await readConfiguredFile('tls.keyFile', tls.keyFile)) ?? this.#key,
      ca: await readConfiguredFile('tls.caFile', tls.caFile),
      secrets: parseSecrets(await readConfiguredFile('cluster.secretFile', cluster.secretFile)),
    };
  }

  async #renewOwnCertificate(): Promise<string> {
    const [now, { cert: former, checkedAt }] = [this.#hooks.clock(), this.#own];
    if (Math.abs(now - checkedAt) < RENEWAL_CHECK_MS) return former;
    const cert = await ensureOwnCertificate(this.#config, this.#key, former, now);
    if (cert !== former) await writeAtomically(getKeyFilePaths(this.#config.dataDir).certificate, cert);
    this.#own = { cert, checkedAt: now };
    return cert;
  }

  #apply(files: CredentialFiles): void {
    const { cert, key, ca } = files;
    try {
      // An empty one would stand for all that the system trusts.
      if (ca !== undefined) new X509Certificate(ca);
      const certificate = new X509Certificate(cert);
      if (!certificate.checkPrivateKey(createPrivateKey(key)))
        throw new Error('the key is not that of the certificate');
      // Without any Node.js would load some hundred, which nobody asks.
      const context = createSecureContext({ cert, key, ca: ca ?? [], minVersion: 'TLSv1.3' });
      this.#current = { files, context, expiresAt: Date.parse(certificate.validTo) };
    } catch (cause) {
      throw new RumeurError(
        'CONFIG_INVALID',
        `the files of tls cannot be used: ${toRumeurError(cause).message}`,
        {
          cause,
          hint: 'all are PEM: certFile the certificate and its chain, keyFile its key without a passphrase, caFile one CA or several',
        },
      );
    }
  }
}

async function readConfiguredFile(field: string, path: string | undefined): Promise<string | undefined> {
  try {
    return path === undefined ? undefined : await readFile(path, 'utf8');
  } catch (cause) {
    throw new RumeurError('CONFIG_INVALID', `${field}: cannot read ${path} (${getErrorCode(cause)})`, {
      cause,
      hint: 'name a file that the user of this peer may read, relative to the config',
    });
  }
}

function parseSecrets(text: string | undefined): string[] {
  if (text === undefined) return [];
  // By any white space: a comment is refused for its short words, rather than taken for a secret.
  const secrets = text.trim().split(/\s+/);
  if (secrets.length <= MAX_SECRETS && secrets.every(({ length }) => length >= MIN_SECRET_LENGTH))
    return secrets;
  throw new RumeurError(
    'CONFIG_INVALID',
    `cluster.secretFile: expected 1 to ${MAX_SECRETS} lines of at least ${MIN_SECRET_LENGTH} random characters, and nothing else`,
    { hint: 'make one by: openssl rand -base64 32' },
  );
}
