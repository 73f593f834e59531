import type { TestPeer } from '../../tools/test-peer.ts';

export function extract(text: string, pattern: RegExp): string {
  const [, found] = pattern.exec(text) ?? [];
  if (found === undefined) throw new Error(`${String(pattern)} is not in: ${text}`);
  return found;
}

/** Returns the arguments that follow the config in the first command of a message. */
export function readCommand(peer: TestPeer, stderr: string): string[] {
  const [, afterConfig = ''] = stderr.split(`${peer.config} `);
  return extract(afterConfig, /^([^`\n]+)/).split(' ');
}
