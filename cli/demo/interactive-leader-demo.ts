import { join } from 'node:path';
import { createInterface } from 'node:readline';
import type { DemoCluster } from './demo-cluster.ts';
import { formatLogLine } from './demo-process.ts';

const LEADER_CHANGE = /"(elected|stepped-down|leader-discovered)"/;
const ERROR_OR_FATAL = /"level":(50|60)/;
/** For example a start-up failure. */
const NOT_JSON = /^[^{]/;
const RELEVANT_LOGS = [LEADER_CHANGE, ERROR_OR_FATAL, NOT_JSON];
/** For example `stop 1` or `kill node2`. */
const TYPED_COMMAND = /^(?<command>stop|kill|start) +(?:node)?(?<number>\d)$/;
const COMMANDS =
  'Type stop 1, kill 1 or start 1 here (or 2, or 3). Ctrl-C stops all nodes and removes their data.';

/** In PowerShell 5.1, `curl` is an alias of another command. */
const CURL = process.platform === 'win32' ? 'curl.exe' : 'curl';

const formatInstructions = ([first, second, third]: readonly number[]): string => `
In another terminal:
  ${CURL} localhost:${first}/status
  ${CURL} -X PUT localhost:${first}/key/seat -H "Content-Type: text/plain" -d Ada
  ${CURL} localhost:${third}/key/seat
A follower refuses a write with 503:
  ${CURL} -X DELETE localhost:${second}/key/seat
${COMMANDS}
`;

/**
 * Runs the three nodes of `deploy/compose.yaml` without containers. As in that file, the nodes are configured
 * only through environment variables. The user types commands on stdin to stop, kill or start a node.
 * @returns the exit code
 */
export function runInteractiveLeaderDemo(cluster: DemoCluster, ports: readonly number[]): Promise<number> {
  let hasShownInstructions = false;
  const nodes = ports.map((port, i) => {
    const name = `node${i + 1}`;
    const log = (text: string): void => console.log(`${name} | ${text}`);
    const seedPorts = ports.filter((seedPort) => seedPort !== port);
    const node = cluster.add(name, {
      args: ['start'],
      env: {
        ...process.env,
        NODE_ID: name,
        PORT: String(port),
        PEERS: seedPorts.map((seedPort) => `127.0.0.1:${seedPort}`).join(),
        RUMEUR_BUCKETS: '{"default":{"policy":"leader","forward":false,"consistency":"stale"}}',
        RUMEUR_DATA_DIR: join(cluster.folder, name),
      },
      onOutput: () => log(`running on port ${port}, pid ${node.child?.pid}`),
      onLog(line) {
        if (RELEVANT_LOGS.some((pattern) => pattern.test(line))) log(formatLogLine(line));
        if (hasShownInstructions || !line.includes('"elected"')) return;
        hasShownInstructions = true;
        console.log(formatInstructions(ports));
      },
      onExit({ code }) {
        log('stopped');
        if (code) cluster.end(1);
      },
    });
    return node;
  });
  return cluster.run(async () => {
    for (const node of nodes) void node.start();
    for await (const line of createInterface({ input: process.stdin, signal: cluster.signal })) {
      const { command, number } = TYPED_COMMAND.exec(line.trim())?.groups ?? {};
      const node = nodes[Number(number) - 1];
      if (!node) console.log(COMMANDS);
      else if (command === 'stop') await node.stop('SIGTERM');
      else if (command === 'kill') await node.stop('SIGKILL');
      else if (node.isRunning) console.log(`${node.name} | already running`);
      else void node.start();
    }
  });
}
