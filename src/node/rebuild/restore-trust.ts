import * as z from 'zod';
import { createInvalidError } from '../../backup/format/blocks.js';
import type { BackupHeader } from '../../backup/format/header.js';
import { PRIVATE_KEY_SECTION, TRUST_SECTION } from '../../backup/format/key-sections.js';
import { RumeurError } from '../../model/base/errors.js';
import { TrustState } from '../../model/security/trust-state.js';
import { failFastList, parseAs } from '../../model/security/trust-statement-schemas.js';
import { TrustStore } from '../../model/security/trust-store.js';
import type { Keyring } from '../../security/keyring.js';
import { KeyPair } from '../../security/key-pair.js';

const TRUST = z.object({ self: z.string(), records: failFastList(z.string()) });

/**
 * Imports the trust records of the lost cluster, if the backup has them, and signs two admissions:
 * - This peer admits the peer that took the backup, so that old tokens stay valid.
 * - If the backup has that peer's private key, the key admits this peer, so that the old cluster fingerprint
 *   verifies this peer. The old key is not stored, because each peer needs its own.
 * @throws RumeurError `BACKUP_INVALID`, `DISK_FULL`, `DISK_FAILED`
 */
export async function restoreTrust(keyring: Keyring, { sections, peer }: BackupHeader): Promise<void> {
  const section = sections[TRUST_SECTION];
  if (section === undefined) return;
  const trustStore = keyring.trustStore;
  const trust = parseAs(TRUST, section);
  if (!trust) throw createInvalidError('corrupt', 'its trust records are invalid');
  for (const record of trust.records) trustStore.add(record);
  if (trust.self !== trustStore.self) {
    const { root, isRestricted, checkpoint, cutoff } = new TrustState(trust.self, trustStore.records);
    // An admission would make the old key an admin, and would validate everything that it has signed.
    if (isRestricted) {
      throw new RumeurError(
        'BACKUP_INVALID',
        'the keys in this backup are from a peer with the role "member"',
        { hint: 'rebuild from a backup of an admin, or from one without keys' },
      );
    }
    if (checkpoint) trustStore.renewPresence({ checkpoint: checkpoint.statement.subject });
    const at = Math.max(Math.floor(keyring.hooks.clock()), cutoff + 1);
    trustStore.declare({ kind: 'admit', subject: trust.self, name: peer.name, root, at });
    const pem = sections[PRIVATE_KEY_SECTION];
    if (pem !== undefined) admitWithOldKey(keyring, pem, at);
  }
  await keyring.save();
}

function admitWithOldKey({ trustStore, config }: Keyring, pem: string, at: number): void {
  const oldSigner = new TrustStore(new KeyPair(pem));
  oldSigner.declare({
    kind: 'admit',
    subject: trustStore.self,
    name: config.name,
    at,
  });
  for (const { json } of oldSigner.records) trustStore.add(json);
}
