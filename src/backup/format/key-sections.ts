/*
 * The sections that `backup create --with-keys` adds. The trust records let a rebuilt peer accept the old
 * client tokens. The private key admits the rebuilt peer, so that the cluster fingerprint stays valid.
 */
import { BLOCK_KINDS, type BackupBlock, decodeBlocks, encodeBlocks } from './blocks.ts';
import { decodeHeader, encodeHeader, PRIVATE_KEY_SECTION, TRUST_SECTION } from './header.ts';

/** Yields a copy of a backup. It adds the private key only if the key belongs to the backup's peer. */
export function addPrivateKey(
  bytes: AsyncIterable<Uint8Array>,
  key: { readonly pem: string; readonly fingerprint: string },
): AsyncIterable<Uint8Array> {
  function addKey(headerBlock: BackupBlock): BackupBlock {
    const header = decodeHeader(headerBlock.content);
    const trust = JSON.parse(header.sections[TRUST_SECTION] ?? '{}') as { self?: string };
    if (trust.self !== key.fingerprint) return headerBlock;
    const sections = { ...header.sections, [PRIVATE_KEY_SECTION]: key.pem };
    return { kind: BLOCK_KINDS.header, content: encodeHeader({ ...header, sections }) };
  }
  async function* copyBlocks(): AsyncIterable<BackupBlock> {
    for await (const block of decodeBlocks(bytes)) {
      yield block.kind === BLOCK_KINDS.header ? addKey(block) : block;
    }
  }
  return encodeBlocks(copyBlocks());
}
