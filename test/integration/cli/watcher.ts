import { type ChildProcess, spawn } from 'node:child_process';
import { eventually } from '../../tools/eventually.ts';
import { CLI, type TestPeer } from '../../tools/test-peer.ts';

/** Counts the lines that have ended with a line break. */
export const countLines = (text: string): number => text.split('\n').length - 1;

/** Runs `watch`, and collects its output. `onSpawn` lets the test end the process even if it never gets ready. */
export async function startWatch(peer: TestPeer, args: string[], onSpawn: (child: ChildProcess) => void) {
  const child = spawn(process.execPath, [CLI, peer.config, 'watch', ...args], {
    stdio: ['ignore', 'pipe', 'pipe'],
  });
  onSpawn(child);
  const seen = { out: '', err: '' };
  child.stdout.setEncoding('utf8').on('data', (text: string) => (seen.out += text));
  child.stderr.setEncoding('utf8').on('data', (text: string) => (seen.err += text));
  await eventually('the watch has started', () => seen.err.includes('watching '));
  return { child, seen };
}
