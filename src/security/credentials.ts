import { createPrivateKey, X509Certificate } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import { createSecureContext, type SecureContext } from 'node:tls';
import { isDeepStrictEqual } from 'node:util';
import { RumeurError, toRumeurError } from '../model/base/errors.ts';
import type { LogEvent } from '../replica/core/inputs-and-effects.ts';
import { getErrorCode } from '../storage/disk-errors.ts';
import { MAX_SECRETS } from '../protocol/peer-authentication.ts';
import type { Config } from '../config/config.ts';
import { getKeyFilePaths, readIfExists, writeAtomically } from './key-files.ts';
import { ensureOwnCertificate } from './ensure-own-certificate.ts';
import { decodeLeniently } from '../plumbing/decode-text.ts';

/**
 * How often the credential files are reread. They are polled because a file watcher would miss the symlink
 * swaps that Kubernetes and certbot use to update them.
 */
const RELOAD_INTERVAL_MS = 1_000;
/**
 * The self-signed certificate is checked for renewal whenever the clock has moved this far, forwards or
 * backwards, since the last check.
 */
const RENEWAL_CHECK_MS = 3_600_000;
/**
 * The minimum length of a cluster secret. Any server that this peer dials receives a MAC computed with the
 * secret, and could brute-force a short secret offline.
 */
const MIN_SECRET_LENGTH = 32;

interface CredentialFiles {
  readonly cert: string;
  readonly key: string;
  readonly ca: string | undefined;
  readonly secrets: readonly string[];
}

export interface SecurityHooks {
  /** Returns the current time, in milliseconds since 1970. */
  readonly clock: () => number;
  readonly onLog: (event: LogEvent) => void;
}

/**
 * The certificate, CA and cluster secrets, kept up to date with their files. A change does not affect open
 * links. An invalid file is ignored, and the previous credentials stay in use.
 */
export class Credentials {
  readonly #config: Config;
  readonly #key: string;
  readonly #hooks: SecurityHooks;
  #selfSigned = { cert: '', checkedAt: -Infinity };
  #current!: { readonly files: CredentialFiles; readonly context: SecureContext; readonly expiresAt: number };
  #lastError = '';
  #timer: NodeJS.Timeout | undefined;

  private constructor(config: Config, key: string, hooks: SecurityHooks) {
    this.#config = config;
    this.#key = key;
    this.#hooks = hooks;
  }

  /** @param key the peer's private key, in PEM @throws RumeurError `CONFIG_INVALID` */
  static async open(config: Config, key: string, hooks: SecurityHooks): Promise<Credentials> {
    const credentials = new Credentials(config, key, hooks);
    const { certificate } = getKeyFilePaths(config.dataDir);
    credentials.#selfSigned.cert = (await readIfExists(certificate)) ?? '';
    credentials.#apply(await credentials.#read());
    credentials.#timer = setTimeout(() => void credentials.#refresh(), RELOAD_INTERVAL_MS).unref();
    return credentials;
  }

  /** The TLS context for clients and peers. It allows only TLS 1.3. */
  get context(): SecureContext {
    return this.#current.context;
  }

  /** When the certificate expires, in milliseconds since 1970. */
  get expiresAt(): number {
    return this.#current.expiresAt;
  }

  /** The certificate that clients see, in PEM format. */
  get certificate(): string {
    return this.#current.files.cert;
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
          message: 'loaded a new certificate, CA or secret',
        });
      }
      this.#lastError = '';
    } catch (thrown) {
      const message = `${toRumeurError(thrown).message}; keeping the previous credentials`;
      if (message !== this.#lastError) onLog({ level: 'warn', event: 'credentials-refused', message });
      this.#lastError = message;
    }
    this.#timer?.refresh();
  }

  async #read(): Promise<CredentialFiles> {
    const { tls, cluster } = this.#config;
    const configuredCert = await readConfiguredFile('tls.certFile', tls.certFile);
    const cert = configuredCert ?? (await this.#renewOwnCertificate());
    const configuredKey = await readConfiguredFile('tls.keyFile', tls.keyFile);
    const ca = await readConfiguredFile('tls.caFile', tls.caFile);
    const secretText = await readConfiguredFile('cluster.secretFile', cluster.secretFile);
    return { cert, key: configuredKey ?? this.#key, ca, secrets: parseSecrets(secretText) };
  }

  async #renewOwnCertificate(): Promise<string> {
    const now = this.#hooks.clock();
    const { cert: current, checkedAt } = this.#selfSigned;
    if (Math.abs(now - checkedAt) < RENEWAL_CHECK_MS) return current;
    const cert = await ensureOwnCertificate(this.#config, this.#key, current, now);
    if (cert !== current) await writeAtomically(getKeyFilePaths(this.#config.dataDir).certificate, cert);
    this.#selfSigned = { cert, checkedAt: now };
    return cert;
  }

  #apply(files: CredentialFiles): void {
    const { cert, key, ca } = files;
    try {
      // Validate the CA file. If it were empty, Node.js would trust its default CAs instead.
      if (ca !== undefined) new X509Certificate(ca);
      const certificate = new X509Certificate(cert);
      if (!certificate.checkPrivateKey(createPrivateKey(key))) {
        throw new Error('the private key does not match the certificate');
      }
      // Pass an empty list, or Node.js would load about a hundred default CAs that are never used.
      const context = createSecureContext({ cert, key, ca: ca ?? [], minVersion: 'TLSv1.3' });
      this.#current = { files, context, expiresAt: Date.parse(certificate.validTo) };
    } catch (cause) {
      throw new RumeurError('CONFIG_INVALID', `invalid tls files: ${toRumeurError(cause).message}`, {
        cause,
        hint: 'all files must be PEM. "certFile" holds the certificate and its chain, "keyFile" holds the private key without a passphrase, and "caFile" holds one or more CA certificates',
      });
    }
  }
}

/** @throws RumeurError `CONFIG_INVALID` */
export async function readConfiguredFile(
  field: string,
  path: string | undefined,
): Promise<string | undefined> {
  try {
    return path === undefined ? undefined : decodeLeniently(await readFile(path));
  } catch (cause) {
    throw new RumeurError('CONFIG_INVALID', `${field}: cannot read ${path} (${getErrorCode(cause)})`, {
      cause,
      hint: "check that the file exists and that the peer's user can read it; the path is relative to the config file",
    });
  }
}

function parseSecrets(text: string | undefined): string[] {
  if (text === undefined) return [];
  // Split on any whitespace, not just newlines. If the file contains a comment line, the short words of that
  // comment then fail the minimum length check for secrets. Splitting only on line breaks would accept a long
  // comment line as a secret.
  const secrets = text.trim().split(/\s+/);
  const areLongEnough = secrets.every(({ length }) => length >= MIN_SECRET_LENGTH);
  if (areLongEnough && secrets.length <= MAX_SECRETS) return secrets;
  throw new RumeurError(
    'CONFIG_INVALID',
    `cluster.secretFile: expected 1 to ${MAX_SECRETS} lines of at least ${MIN_SECRET_LENGTH} random characters, and nothing else`,
    { hint: 'generate one with: openssl rand -base64 32' },
  );
}
