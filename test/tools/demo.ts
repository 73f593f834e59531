import { DemoProcess } from '../../cli/demo/demo-process.ts';
import type { ProcessExit } from '../../cli/demo/peer-process.ts';

export interface Demo {
  /** The URLs of peer1, peer2 and so on. */
  readonly urls: string[];
  /** The process id that each peer had when the demo started. */
  readonly pids: number[];
  readonly data: string;
  /** Stops the demo command, which stops its peers. */
  stop(signal?: NodeJS.Signals): Promise<void>;
  readonly ended: Promise<ProcessExit>;
}

interface Ready {
  readonly peers: readonly { readonly url: string; readonly pid: number }[];
  readonly data: string;
}

/**
 * Runs `rumeur demo` on OS-assigned ports. Resolves when all peers are connected and have a leader.
 * @throws Error with the demo's log, if the demo exits first
 */
export const startDemo = (n: number, ...options: readonly string[]): Promise<Demo> =>
  runDemo(String(n), ...options);

/** Like `startDemo`, with any arguments. */
export const runDemo = (...options: readonly string[]): Promise<Demo> => runDemoWith({}, ...options);

/** Like `runDemo`, with additional environment variables. */
export async function runDemoWith(
  variables: NodeJS.ProcessEnv,
  ...options: readonly string[]
): Promise<Demo> {
  return new Promise((resolve, reject) => {
    const log: string[] = [];
    let onExit: (exit: ProcessExit) => void = () => undefined;
    const ended = new Promise<ProcessExit>((resolveExit) => (onExit = resolveExit));
    const demo = new DemoProcess('demo', {
      args: ['demo', '--port', '0', '--json', ...options],
      env: { ...process.env, ...variables },
      onLog: (line) => log.push(line),
      onExit,
      onOutput(line) {
        const { peers, data } = JSON.parse(line) as Ready;
        resolve({
          urls: peers.map(({ url }) => url),
          pids: peers.map(({ pid }) => pid),
          data,
          ended,
          async stop(signal) {
            await demo.stop(signal);
          },
        });
      },
    });
    void demo.start();
    void ended.then(({ description }) => reject(new Error(`the demo ${description}: ${log.join('\n')}`)));
  });
}
