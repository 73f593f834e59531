import { RumeurError } from '../../model/base/errors.js';
import type { Input } from '../../replica/core/step.js';
import type { Sought, SurveyReport, SurveyRequest } from '../../protocol/messages.js';
import type { Overview } from './overview.js';
import { expectedBy, readingOf } from './metrics-sample.js';
import { EVERY_MS, type Recorder } from './metrics-recorder.js';
import { type Present, reportOf } from './report.js';
import type { Move, Scene } from '../../contract/types/demo-topology.js';
import type { Steward } from './fault-injector.js';
import type { Surveyor } from './surveyor.js';
import type { RecentHistory, Survey, Trace, WriteName } from '../../contract/types/diagnostics.js';
import type { Seals } from '../../net/secure-channel-provider.js';

export interface Host {
  readonly steward: Steward | undefined;
  readonly seals?: Seals | undefined;
  readonly recorder: Recorder;
  readonly clock: () => number;
  present(): Present;
  /** To the replica, if it runs. */
  enqueue(input: Input): void;
}

/** Answers the surveys of others, and makes its own. While nobody looks it takes one reading every two seconds, and that is all. */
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

  async survey(): Promise<Survey> {
    return (await this.#hire()).survey();
  }

  async trace(write: WriteName): Promise<Trace> {
    return (await this.#hire()).trace(write);
  }

  history(): RecentHistory {
    return this.#host.recorder.read();
  }

  async play(move: Move): Promise<Scene> {
    const { steward } = this.#host;
    if (steward) return steward.play(move);
    throw new RumeurError('FORBIDDEN', 'this peer is not one of a demo', {
      hint: 'rumeur demo starts a cluster to play with',
    });
  }

  report(sought: readonly Sought[] = []): string {
    return JSON.stringify(reportOf(this.#host.present(), sought));
  }

  delivered(message: SurveyRequest | SurveyReport): void {
    const { round } = message;
    if (message.type === 'report') this.#surveyor?.reported(round, message.text);
    else this.#host.enqueue({ kind: 'report', to: message.sender, round, text: this.report(message.sought) });
  }

  /** It comes with many schemas: loaded when somebody looks. */
  async #hire(): Promise<Surveyor> {
    const { Surveyor: Made } = await import('./surveyor.js');
    const host = this.#host;
    return (this.#surveyor ??= new Made({
      ...host,
      report: (sought) => reportOf(host.present(), sought),
      ask: (round, sought) => host.enqueue({ kind: 'survey', round, sought }),
      expected: () => expectedBy(host.present()),
    }));
  }

  close(): void {
    clearInterval(this.#timer);
  }
}
