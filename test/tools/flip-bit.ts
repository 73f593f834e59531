import { closeSync, openSync, readdirSync, readFileSync, writeSync } from 'node:fs';
import { join } from 'node:path';

/**
 * Simulates silent disk corruption: flips one bit in every occurrence of `text` in a peer's log.
 * @returns the names of the corrupted segments
 */
export function flipBit(dataDir: string, text: string): string[] {
  const segments = readdirSync(dataDir).filter((name) => name.endsWith('.log'));
  const corrupted: string[] = [];
  for (const name of segments) {
    const isFound = flipBitInSegment(dataDir, name, text);
    if (isFound) corrupted.push(name);
  }
  if (corrupted.length === 0) throw new Error(`${text} was not found in ${dataDir}`);
  return corrupted;
}

function flipBitInSegment(dataDir: string, name: string, text: string): boolean {
  const path = join(dataDir, name);
  const bytes = readFileSync(path);
  const file = openSync(path, 'r+');
  for (let at = bytes.indexOf(text); at >= 0; at = bytes.indexOf(text, at + 1)) {
    const flipped = bytes.readUInt8(at) ^ 1;
    writeSync(file, Uint8Array.of(flipped), 0, 1, at);
  }
  closeSync(file);
  return bytes.includes(text);
}
