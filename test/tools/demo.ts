import { type Ending, PeerChild } from '../../cli/demo/peer-process.js';

export interface Demo {
  /** Of peer1, peer2 and so on. */
  readonly urls: string[];
  /** Of the first process of each. */
  readonly pids: number[];
  readonly data: string;
  /** Ends the steward, and so all. */
  stop(signal?: NodeJS.Signals): Promise<void>;
  readonly ended: Promise<Ending>;
}

interface Ready {
  readonly peers: readonly { readonly url: string; readonly pid: number }[];
  readonly data: string;
}

/** `rumeur demo` on ports of the system, when all are linked and have a leader. @throws Error with what it has said */
export async function startDemo(n: number, ...options: readonly string[]): Promise<Demo> {
  return new Promise((resolve, reject) => {
    const log: string[] = [];
    const faultInjector = new PeerChild('cli.js', ['demo', String(n), '--port', '0', '--json', ...options], {
      onLog: (line) => log.push(line),
      onResult(line) {
        const { peers, data } = JSON.parse(line) as Ready;
        resolve({
          urls: peers.map(({ url }) => url),
          pids: peers.map(({ pid }) => pid),
          data,
          ended: faultInjector.ended,
          async stop(signal = 'SIGTERM') {
            await faultInjector.stop(signal);
          },
        });
      },
    });
    void faultInjector.ended.then(({ how }) => reject(new Error(`the demo ${how}: ${log.join('\n')}`)));
  });
}
