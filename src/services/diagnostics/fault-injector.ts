import type { Sought } from '../../protocol/messages.js';
import type { Move, Scene } from '../../contract/types/demo-topology.js';

/** Who keeps the peers of a demo, as one of them knows him. No config gives a peer one: only the program that opens it. */
export interface Steward {
  /** Of all its peers: a console may talk to each. */
  readonly urls: readonly string[];
  /** Resolves when it is done. @throws RumeurError `NOT_FOUND`, `ARGUMENT_INVALID` */
  play(move: Move): Promise<Scene>;
  /** The `report` of each peer that gives one within a second, on either side of a cut. */
  gather(sought: readonly Sought[]): Promise<{ readonly scene: Scene; readonly reports: readonly string[] }>;
}
