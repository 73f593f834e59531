import type { Move, Scene } from '../../contract/types/demo-topology.js';
import type { RecentHistory, Survey, Trace, WriteName } from '../../contract/types/diagnostics.js';

/** What a peer tells of the whole cluster. */
export interface Overview {
  survey(): Promise<Survey>;
  /** @throws `OVERLOADED` */
  trace(write: WriteName): Promise<Trace>;
  /** What this peer answers to a survey, as JSON. */
  report(): string;
  history(): RecentHistory;
  /** @throws `FORBIDDEN` outside a demo */
  play(move: Move): Promise<Scene>;
}
