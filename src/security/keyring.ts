import { randomBytes } from 'node:crypto';
import { getCopyRule } from '../config/copy-rule.ts';
import { RumeurError, toRumeurError } from '../model/base/errors.ts';
import type { TrustStore } from '../model/security/trust-store.ts';
import type { TrustStatement } from '../model/security/trust-statement-schemas.ts';
import { toDiskError } from '../storage/disk-errors.ts';
import type { Config } from '../config/config.ts';
import { writeGitignore } from '../storage/foreign-files.ts';
import { checkDataDir } from '../storage/open-store.ts';
import { Credentials, type SecurityHooks } from './credentials.ts';
import { Invitations } from './invitations.ts';
import { getKeyFilePaths, readOrCreate } from './key-files.ts';
import { KeyPair, generateKey } from './key-pair.ts';
import { TrustStoreFile } from './trust-store-file.ts';

const ADMIN_TOKEN_BYTES = 32;
/** A shorter token in the file could be guessed. */
const MIN_ADMIN_TOKEN_LENGTH = 32;

interface KeyringComponents {
  readonly file: TrustStoreFile;
  readonly credentials: Credentials;
  readonly adminToken: string;
}

/**
 * The credentials and the trust store of a secure peer. The keyring stays open while the data store is
 * reopened after a failure.
 */
export class Keyring {
  readonly config: Config;
  readonly hooks: SecurityHooks;
  readonly trustStore: TrustStore;
  readonly credentials: Credentials;
  readonly invitations: Invitations;
  /** The token with which the CLI on this machine authenticates. */
  readonly adminToken: string;
  readonly #file: TrustStoreFile;
  readonly #listeners = new Set<() => void>();
  #notification: NodeJS.Immediate | undefined;

  private constructor(
    config: Config,
    hooks: SecurityHooks,
    { file, credentials, adminToken }: KeyringComponents,
  ) {
    this.config = config;
    this.hooks = hooks;
    this.#file = file;
    this.trustStore = file.trustStore;
    this.credentials = credentials;
    this.adminToken = adminToken;
    this.invitations = new Invitations(hooks.clock);
  }

  /**
   * Opens the keyring, creating any missing files.
   * @throws RumeurError `CONFIG_INVALID`, `DISK_FULL`, `DISK_FAILED`
   */
  static async open(config: Config, hooks: SecurityHooks): Promise<Keyring> {
    await checkDataDir(config.dataDir, getCopyRule(config));
    const files = getKeyFilePaths(config.dataDir);
    try {
      const key = await readOrCreate(files.key, generateKey);
      await writeGitignore(config.dataDir);
      const adminToken = await loadAdminToken(files.adminToken);
      const keyPair = parseKeyPair(key, files.key);
      // The file and the keyring need each other, so this callback refers to the keyring created below.
      const onChanged = (): void => keyring.#scheduleNotification();
      const file = await TrustStoreFile.open(files.trustStore, keyPair, onChanged);
      const credentials = await Credentials.open(config, key, hooks);
      const keyring: Keyring = new Keyring(config, hooks, { adminToken, file, credentials });
      return keyring;
    } catch (error) {
      throw toDiskError(error, config.dataDir);
    }
  }

  /**
   * Signs and saves a statement. It takes effect on this peer immediately, and then replicates.
   * @throws RumeurError `LIMIT_REACHED`; `DISK_FULL` or `DISK_FAILED` if the statement may not survive a restart
   */
  async declare(statement: TrustStatement): Promise<void> {
    this.checkPermanent();
    this.trustStore.declare(statement);
    await this.save();
  }

  /** @throws RumeurError `INVALID_STATE` at a temporary peer, whose records do not replicate */
  checkPermanent(): void {
    if (this.config.temporary) {
      throw new RumeurError('INVALID_STATE', 'a temporary peer cannot change the members or the tokens', {
        hint: 'run the command at a permanent peer',
      });
    }
  }

  /** @throws RumeurError `DISK_FULL`, `DISK_FAILED` */
  save(): Promise<void> {
    return this.#file.save();
  }

  /**
   * Calls `listener` shortly after records change, locally or by replication. Returns an unsubscribe
   * function.
   */
  onChange(listener: () => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  /**
   * Saves and notifies listeners on the next event loop iteration. The replica adds records in large batches,
   * so deferring gives one notification per batch.
   */
  #scheduleNotification(): void {
    this.#notification ??= setImmediate(() => {
      this.#notification = undefined;
      void this.#saveOrLog();
      for (const listener of this.#listeners) listener();
    });
  }

  #saveOrLog(): Promise<void> {
    return this.save().catch((thrown: unknown) =>
      this.hooks.onLog({
        level: 'error',
        event: 'trust-store-write-failed',
        message: toRumeurError(thrown).message,
      }),
    );
  }

  async close(): Promise<void> {
    clearImmediate(this.#notification);
    this.credentials.close();
    await this.#saveOrLog();
  }
}

function parseKeyPair(pem: string, path: string): KeyPair {
  try {
    return new KeyPair(pem);
  } catch (cause) {
    throw new RumeurError('CONFIG_INVALID', `${path} does not contain a P-256 private key`, {
      cause,
      hint: 'restore the file from a backup, or delete it and invite this peer again',
    });
  }
}

async function loadAdminToken(path: string): Promise<string> {
  const generateLine = (): string => `${randomBytes(ADMIN_TOKEN_BYTES).toString('base64url')}\n`;
  const line = await readOrCreate(path, generateLine);
  const token = line.trim();
  if (token.length >= MIN_ADMIN_TOKEN_LENGTH) return token;
  throw new RumeurError('CONFIG_INVALID', `${path} does not contain a valid token`, {
    hint: 'delete the file, and the peer will create a new token',
  });
}
