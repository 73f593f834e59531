import type { FaultInjector } from '../../../src/services/diagnostics/fault-injector.js';
import type { ConfigInput } from '../../../src/config/config.js';
import type { TracedWrite } from '../../../src/protocol/messages.js';
import type { Wires } from './faulty-transport.js';

/** Twelve peers at once on a small machine take their time, milliseconds. */
export const START_WITHIN_MS = 60_000;

/** What a peer of a demo does for its steward. */
export interface ActorCalls {
  open(part: { config: ConfigInput; urls: readonly string[]; wires: Wires }): Promise<void>;
  rewire(wires: Wires): void;
  report(traced: readonly TracedWrite[]): string | undefined;
}

/** What he does for it. */
export type StewardCalls = Pick<FaultInjector, 'injectFault' | 'gather'>;
