import * as z from 'zod';
import { createInvalidError } from '../../backup/format/blocks.ts';
import { type BackupHeader, PRIVATE_KEY_SECTION, TRUST_SECTION } from '../../backup/format/header.ts';
import { RumeurError } from '../../model/base/errors.ts';
import { failFastList, hasUnreleasedFormat, parseAs } from '../../model/security/trust-statement-schemas.ts';
import { TrustState } from '../../model/security/trust-state.ts';
import { TrustStore } from '../../model/security/trust-store.ts';
import type { Keyring } from '../../security/keyring.ts';
import { KeyPair } from '../../security/key-pair.ts';

const TRUST = z.object({ self: z.string(), records: failFastList(z.string()) });

/**
 * Returns the trust records of a backup, if it has them.
 * @throws RumeurError `BACKUP_INVALID`
 */
export function readTrustSection({ sections }: BackupHeader): z.output<typeof TRUST> | undefined {
  const section = sections[TRUST_SECTION];
  if (section === undefined) return undefined;
  const trust = parseAs(TRUST, section);
  if (!trust) throw createInvalidError('corrupt', 'its trust records are invalid');
  if (trust.records.some(hasUnreleasedFormat)) {
    throw new RumeurError('BACKUP_INVALID', 'the backup has the trust records of an unreleased version', {
      hint: 'nothing was changed. Rebuild from a backup without keys, or start an empty cluster and use the "restore" command',
    });
  }
  return trust;
}

/**
 * Imports the trust records of the lost cluster, if the backup has them, and signs two admissions:
 * - This peer admits the peer that took the backup, so that old tokens stay valid.
 * - If the backup has that peer's private key, the key admits this peer, so that the old cluster fingerprint
 *   verifies this peer. The old key is not stored, because each peer needs its own.
 * @throws RumeurError `BACKUP_INVALID`, `DISK_FULL`, `DISK_FAILED`
 */
export async function restoreTrust(keyring: Keyring, header: BackupHeader): Promise<void> {
  const trust = readTrustSection(header);
  if (!trust) return;
  const { trustStore } = keyring;
  for (const record of trust.records) trustStore.add(record);
  if (trust.self !== trustStore.self) {
    const { root } = new TrustState(trust.self, trustStore.records);
    const at = Math.floor(keyring.hooks.clock());
    trustStore.declare({ kind: 'admit', subject: trust.self, name: header.peer.name, root, at });
    const pem = header.sections[PRIVATE_KEY_SECTION];
    if (pem !== undefined) admitWithOldKey(keyring, pem, at);
  }
  await keyring.save();
}

function admitWithOldKey({ trustStore, config }: Keyring, pem: string, at: number): void {
  const oldSigner = new TrustStore(new KeyPair(pem));
  trustStore.add(oldSigner.declare({ kind: 'admit', subject: trustStore.self, name: config.name, at }));
}
