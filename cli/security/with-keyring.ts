import type { Config } from '../../src/config/config.ts';
import type { Keyring } from '../../src/security/keyring.ts';
import { printDiagnostic } from '../output.ts';

/**
 * Opens a peer's keyring and passes it to `work`. The peer does not have to be running. Creates the peer's
 * cryptographic keys if they do not exist.
 */
export async function withKeyring<T>(config: Config, work: (keyring: Keyring) => T | Promise<T>): Promise<T> {
  const { Keyring } = await import('../../src/security/keyring.ts');
  const keyring = await Keyring.open(config, {
    clock: Date.now,
    onLog: ({ level, message }) => {
      if (level === 'warn' || level === 'error') printDiagnostic(message);
    },
  });
  try {
    const result = await work(keyring);
    await keyring.save();
    return result;
  } finally {
    await keyring.close();
  }
}
