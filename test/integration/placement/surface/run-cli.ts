import { eventually } from '../../../tools/eventually.ts';
import type { TestPeer } from '../../../tools/test-peer.ts';

/** Runs a command that must succeed, and returns its output. */
export async function run(peer: TestPeer, ...args: string[]): Promise<string> {
  const { code, stdout, stderr } = await peer.cli(...args);
  if (code !== 0) throw new Error(`${peer.name} ${args.join(' ')} exited with ${code}: ${stderr}`);
  return stdout;
}

/** Repeats a check until it stops throwing. */
export const waitFor = (what: string, check: () => Promise<unknown>): Promise<unknown> =>
  eventually(what, () => check().then(() => true), { everyMs: 200, withinMs: 40_000 });
