import { RumeurError } from '../../model/base/errors.js';
import type { Input } from '../../replica/core/step.js';
import type { TracedWrite, StatusResponse, StatusRequest } from '../../protocol/messages.js';
import type { Overview } from './overview.js';
import { expectedBy, readingOf } from './metrics-sample.js';
import { EVERY_MS, type Recorder } from './metrics-recorder.js';
import { type Present, reportOf } from './report.js';
import type { Fault, DemoTopology } from '../../contract/types/demo-topology.js';
import type { Steward } from './fault-injector.js';
import type { Surveyor } from './surveyor.js';
import type { RecentMetrics, ClusterStatus, Trace, WriteId } from '../../contract/types/diagnostics.js';
import type { SecureChannelProvider } from '../../net/secure-channel-provider.js';

export interface Host {
  readonly steward: Steward | undefined;
  readonly secureChannels?: SecureChannelProvider | undefined;
  readonly recorder: Recorder;
  readonly clock: () => number;
  present(): Present;
  /** To the replica, if it runs. */
  enqueue(input: Input): void;
}

/** Answers the status queries of others, and makes its own. While nobody looks it takes one reading every two seconds, and that is all. */
export class Lookout implements Overview {
  readonly #host: Host;
  readonly #timer: NodeJS.Timeout;
  #surveyor: Surveyor | undefined;

  constructor(host: Host) {
    this.#host = host;
    this.#timer = setInterval(
      () => host.recorder.close(readingOf(host.present()), performance.now()),
      EVERY_MS,
    ).unref();
  }

  async clusterStatus(): Promise<ClusterStatus> {
    return (await this.#hire()).clusterStatus();
  }

  async trace(write: WriteId): Promise<Trace> {
    return (await this.#hire()).trace(write);
  }

  recentMetrics(): RecentMetrics {
    return this.#host.recorder.read();
  }

  async injectFault(fault: Fault): Promise<DemoTopology> {
    const { steward } = this.#host;
    if (steward) return steward.injectFault(fault);
    throw new RumeurError('FORBIDDEN', 'this peer is not one of a demo', {
      hint: 'rumeur demo starts a cluster to play with',
    });
  }

  nodeSummary(traced: readonly TracedWrite[] = []): string {
    return JSON.stringify(reportOf(this.#host.present(), traced));
  }

  delivered(message: StatusRequest | StatusResponse): void {
    const { round } = message;
    if (message.type === 'statusResponse') this.#surveyor?.reported(round, message.text);
    else
      this.#host.enqueue({
        kind: 'statusResponse',
        to: message.sender,
        round,
        text: this.nodeSummary(message.traced),
      });
  }

  /** It comes with many schemas: loaded when somebody looks. */
  async #hire(): Promise<Surveyor> {
    const { Surveyor: Made } = await import('./surveyor.js');
    const host = this.#host;
    return (this.#surveyor ??= new Made({
      ...host,
      report: (traced) => reportOf(host.present(), traced),
      ask: (round, traced) => host.enqueue({ kind: 'statusRequest', round, traced }),
      expected: () => expectedBy(host.present()),
    }));
  }

  close(): void {
    clearInterval(this.#timer);
  }
}
