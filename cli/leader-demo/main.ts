// npm run leader-demo: the three nodes of deploy/compose.yaml in this terminal, without containers.
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { handleInterrupts } from '../signals.js';
import { DemoNode } from './node.js';

const ORDERS =
  'Type here: stop 1, kill 1, start 1, or the same with 2 or 3. Ctrl-C ends all, and removes their data.';

const story = ([first, second, third]: readonly string[]): string => `
In another terminal:
  curl localhost:${first}/status
  curl -X PUT localhost:${first}/key/seat -H 'Content-Type: application/json' -d '"Ada"'
  curl localhost:${third}/key/seat
  curl -X DELETE localhost:${second}/key/seat   # 503 at a follower
${ORDERS}
`;

async function obey(line: string, nodes: readonly DemoNode[]): Promise<void> {
  const [, order, number] = /^(stop|kill|start) +(?:node)?(\d)$/.exec(line.trim()) ?? [];
  const node = nodes[Number(number) - 1];
  if (!node) console.log(ORDERS);
  else if (order === 'start') node.start();
  else await node.stop(order === 'kill' ? 'SIGKILL' : 'SIGTERM');
}

async function run(ports: readonly string[]): Promise<void> {
  const folder = mkdtempSync(join(tmpdir(), 'rumeur-leader-demo-'));
  const ending = new AbortController();
  const { signal } = ending;
  let elections = 0;
  const listener = {
    onElected(): void {
      if (++elections === 1) console.log(story(ports));
    },
    onFailure(): void {
      process.exitCode = 1;
      ending.abort();
    },
  };
  const nodes = ports.map((_, place) => new DemoNode(place, ports, folder, listener));
  const stopAll = (how: NodeJS.Signals): Promise<unknown> => Promise.all(nodes.map((node) => node.stop(how)));
  handleInterrupts({ onStop: () => ending.abort(), onForce: () => void stopAll('SIGKILL') });
  // Whoever read our output is gone.
  process.stdout.on('error', () => ending.abort());
  for (const node of nodes) node.start();
  for await (const line of createInterface({ input: process.stdin, signal })) await obey(line, nodes);
  // It stays up without an input too.
  if (!signal.aborted) await once(signal, 'abort');
  await stopAll('SIGTERM');
  rmSync(folder, { recursive: true });
}

const ports = process.argv.length > 2 ? process.argv.slice(2) : ['4001', '4002', '4003'];
if (ports.length === 3) await run(ports);
else {
  console.error('usage: npm run leader-demo [-- <port> <port> <port>]');
  process.exitCode = 2;
}
