import { createPrivateKey, X509Certificate } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import { createSecureContext, type SecureContext } from 'node:tls';
import { isDeepStrictEqual } from 'node:util';
import { RumeurError, toRumeurError } from '../model/base/errors.js';
import type { Note } from '../replica/core/step.js';
import { getErrorCode } from '../storage/disk-errors.js';
import { MAX_SECRETS } from '../protocol/handshake.js';
import type { Config } from '../config/config.js';
import { keyFilesIn, readIfThere, writeWhole } from './key-files.js';
import { ownCertificate } from './own-certificate.js';

/** Files are read again so often, milliseconds: a watch would miss the links that Kubernetes and certbot swap. */
const EVERY_MS = 1_000;
/** The peer's own certificate is looked at when the clock has moved so far, either way. */
const HOUR_MS = 3_600_000;
/** Whoever we dial gets a MAC, and may guess at home. */
const SHORTEST_SECRET = 32;

interface Texts {
  readonly cert: string;
  readonly key: string;
  readonly ca: string | undefined;
  readonly secrets: readonly string[];
}

export interface Surroundings {
  /** Milliseconds since 1970. */
  readonly clock: () => number;
  readonly onNote: (note: Note) => void;
}

/** Certificate, CA and secrets, as their files have them now. Links that stand are left alone by a change; a wrong file changes nothing. */
export class Credentials {
  readonly #config: Config;
  readonly #key: string;
  readonly #around: Surroundings;
  #own = { cert: '', checkedAt: -Infinity };
  #present!: { readonly texts: Texts; readonly context: SecureContext; readonly expiresAt: number };
  #complaint = '';
  #timer: NodeJS.Timeout | undefined;

  private constructor(config: Config, key: string, around: Surroundings) {
    this.#config = config;
    this.#key = key;
    this.#around = around;
  }

  /** @param key the peer's own, in PEM. @throws RumeurError `CONFIG_INVALID` */
  static async open(config: Config, key: string, around: Surroundings): Promise<Credentials> {
    const credentials = new Credentials(config, key, around);
    credentials.#own.cert = (await readIfThere(keyFilesIn(config.dataDir).certificate)) ?? '';
    credentials.#use(await credentials.#read());
    credentials.#timer = setTimeout(() => void credentials.#refresh(), EVERY_MS).unref();
    return credentials;
  }

  /** TLS 1.3 alone, for clients and peers alike. */
  get context(): SecureContext {
    return this.#present.context;
  }

  /** Of the certificate, milliseconds since 1970. */
  get expiresAt(): number {
    return this.#present.expiresAt;
  }

  get secrets(): readonly string[] {
    return this.#present.texts.secrets;
  }

  close(): void {
    clearTimeout(this.#timer);
    this.#timer = undefined;
  }

  async #refresh(): Promise<void> {
    const { onNote } = this.#around;
    try {
      const texts = await this.#read();
      if (!isDeepStrictEqual(texts, this.#present.texts)) {
        this.#use(texts);
        onNote({
          level: 'info',
          event: 'credentials-changed',
          message: 'took a new certificate, CA or secret',
        });
      }
      this.#complaint = '';
    } catch (thrown) {
      const message = `${toRumeurError(thrown).message}; going on with what was read before`;
      if (message !== this.#complaint) onNote({ level: 'warn', event: 'credentials-refused', message });
      this.#complaint = message;
    }
    this.#timer?.refresh();
  }

  async #read(): Promise<Texts> {
    const { tls, cluster } = this.#config;
    return {
      cert: (await read('tls.certFile', tls.certFile)) ?? (await this.#renewed()),
      key: (await read('tls.keyFile', tls.keyFile)) ?? this.#key,
      ca: await read('tls.caFile', tls.caFile),
      secrets: secretsIn(await read('cluster.secretFile', cluster.secretFile)),
    };
  }

  async #renewed(): Promise<string> {
    const [now, { cert: former, checkedAt }] = [this.#around.clock(), this.#own];
    if (Math.abs(now - checkedAt) < HOUR_MS) return former;
    const cert = await ownCertificate(this.#config, this.#key, former, now);
    if (cert !== former) await writeWhole(keyFilesIn(this.#config.dataDir).certificate, cert);
    this.#own = { cert, checkedAt: now };
    return cert;
  }

  #use(texts: Texts): void {
    const { cert, key, ca } = texts;
    try {
      // An empty one would stand for all that the system trusts.
      if (ca !== undefined) new X509Certificate(ca);
      const certificate = new X509Certificate(cert);
      if (!certificate.checkPrivateKey(createPrivateKey(key)))
        throw new Error('the key is not that of the certificate');
      // Without any Node.js would load some hundred, which nobody asks.
      const context = createSecureContext({ cert, key, ca: ca ?? [], minVersion: 'TLSv1.3' });
      this.#present = { texts, context, expiresAt: Date.parse(certificate.validTo) };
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

async function read(field: string, path: string | undefined): Promise<string | undefined> {
  try {
    return path === undefined ? undefined : await readFile(path, 'utf8');
  } catch (cause) {
    throw new RumeurError('CONFIG_INVALID', `${field}: cannot read ${path} (${getErrorCode(cause)})`, {
      cause,
      hint: 'name a file that the user of this peer may read, relative to the config',
    });
  }
}

function secretsIn(text: string | undefined): string[] {
  if (text === undefined) return [];
  // By any white space: a comment is refused for its short words, rather than taken for a secret.
  const secrets = text.trim().split(/\s+/);
  if (secrets.length <= MAX_SECRETS && secrets.every(({ length }) => length >= SHORTEST_SECRET))
    return secrets;
  throw new RumeurError(
    'CONFIG_INVALID',
    `cluster.secretFile: expected 1 to ${MAX_SECRETS} lines of at least ${SHORTEST_SECRET} random characters, and nothing else`,
    { hint: 'make one by: openssl rand -base64 32' },
  );
}
