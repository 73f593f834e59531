/** An unreleased version had restricted peers. Nothing that it has made may turn one into a member. */
import { afterEach, expect, test } from '@jest/globals';
import { join } from 'node:path';
import {
  BLOCK_KINDS,
  type BackupBlock,
  decodeBlocks,
  encodeBlocks,
} from '../../../src/backup/format/blocks.ts';
import { decodeHeader, encodeHeader, TRUST_SECTION } from '../../../src/backup/format/header.ts';
import { openDestination } from '../../../src/backup/targets/locations.ts';
import { TrustStore } from '../../../src/model/security/trust-store.ts';
import { KeyPair } from '../../../src/security/key-pair.ts';
import { trustFingerprint } from '../../../src/tls.ts';
import { createUnknownIdentity, Intruder } from '../../tools/intruder.ts';
import { PeerFixture, SECURE } from '../../tools/peer-fixture.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

/** A genuine admission of a restricted peer, and an invitation for one. */
const ADMISSION = String.raw`{"says":"{\"kind\":\"admit\",\"subject\":\"Z_VTN-K8ZaMEYETB5mOudCxLBkxBpjX1yh8bNxghEPw\",\"name\":\"m\",\"at\":1798621745563,\"role\":\"member\",\"labels\":{\"shop\":\"lyon\"},\"root\":{\"key\":\"5N6Cq82E6yjUTfFSlJjOAtnuL4Gqp_HFoPszuEz31To\",\"at\":1798621745563}}","key":"MFkwEwYHKoZIzj0CAQYIKoZIzj0DAQcDQgAE1qIb5s-3gxmnEEr01Wg8nyu2jhvzLkldMRPvteh6fV-Z5rKJJjzgFr4aeJKNctz3uVYz5GSlfuKN4mquKFHpOQ","signature":"qLVjxj_eH8cQaC_JoeFlF0ON-wJGcMr8MWXuT49Ue0K3KMdmvlcjZua_VI4J5PfHcvvMEWKQx78Garoi56WSsg"}`;
const INVITATION =
  'rumeur://127.0.0.1:34289/#N7WG6bipjO0VA88wF43-6-TegqvNhOso1E3xUpSYzgLZ7i-BqqfxxaD7M7hM99U6JXei';

const peers = new PeerFixture(SECURE);
const intruder = new Intruder();
afterEach(() => {
  intruder.close();
  return peers.close();
});

test('an old admission is invalid, also in a new envelope', () => {
  const store = new TrustStore(new KeyPair());
  expect(store.add(ADMISSION)).toBe(false);
  expect(store.add(ADMISSION.replace('"says"', '"text"'))).toBe(false);
});

test('a peer refuses to start with old trust records, and leaves them as they are', async () => {
  const a = await peers.open('a');
  await a.close();
  peers.write('a/keys/register.ndjson', `\n${ADMISSION}`);
  await expect(peers.open('a')).rejects.toMatchObject({
    code: 'CONFIG_INVALID',
    message: expect.stringContaining('unreleased version'),
  });
  expect(peers.read(a, 'trustStore')).toBe(ADMISSION);
});

test('an old handshake is refused before its claim', async () => {
  const a = await peers.open('a');
  const channel = await intruder.dial(a);
  await channel.exchange({ ...channel.buildProof(createUnknownIdentity()), format: undefined });
  expect(await channel.receive()).toEqual({ refused: 'malformed' });
});

test('an old invitation, a role and a fingerprint with a cutoff are refused', async () => {
  const a = await peers.open('a');
  await expect(a.join(INVITATION)).rejects.toMatchObject({
    code: 'ARGUMENT_INVALID',
    message: expect.stringContaining('another version'),
  });
  await expect(a.invite({ role: 'member' } as never)).rejects.toMatchObject({ code: 'ARGUMENT_INVALID' });
  await expect(peers.open('b', { security: { role: 'member' } } as never)).rejects.toMatchObject({
    code: 'CONFIG_INVALID',
  });
  expect(() => trustFingerprint(`cluster.${createUnknownIdentity().self}.1700000000000`)).toThrow(
    expect.objectContaining({ code: 'ARGUMENT_INVALID' }),
  );
});

async function* addOldTrustSection(backup: AsyncIterable<Uint8Array>): AsyncIterable<BackupBlock> {
  const sections = {
    [TRUST_SECTION]: JSON.stringify({ self: createUnknownIdentity().self, records: [ADMISSION] }),
  };
  for await (const block of decodeBlocks(backup)) {
    if (block.kind !== BLOCK_KINDS.header) yield block;
    else yield { ...block, content: encodeHeader({ ...decodeHeader(block.content), sections }) };
  }
}

test('a rebuild refuses a backup with old trust records, and loads nothing', async () => {
  const a = await peers.open('a');
  await a.set('city', 'Lyon');
  const destination = await openDestination(join(peers.folder, 'backups/'));
  const restoreFrom = await destination.write(encodeBlocks(addOldTrustSection(a.backup())));
  await expect(peers.open('b', {}, { restoreFrom })).rejects.toMatchObject({
    code: 'BACKUP_INVALID',
    message: expect.stringContaining('unreleased version'),
  });
  expect(peers.read({ name: 'b' }, 'trustStore')).toBe('');
  const b = await peers.open('b');
  expect(await b.has('city')).toBe(false);
});
