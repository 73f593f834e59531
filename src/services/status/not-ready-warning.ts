import type { NotReady } from '../../contract/schemas/status.ts';
import { NOT_READY_HINT } from '../../reporting/wait-errors.ts';
import type { LogEvent } from '../../replica/core/inputs-and-effects.ts';
import type { EngineListener } from '../../runtime/engine.ts';
import { MAX_UNREACHABLE_WAIT_MS } from './catch-up-state.ts';

/** A peer that becomes ready at the end of its bounded wait needs no warning. */
const MARGIN_MS = 100;

/** Logs why a starting peer is not ready after 10 seconds. Its application may be waiting without any output. */
export class NotReadyWarning implements EngineListener {
  readonly #findNotReady: () => NotReady | undefined;
  readonly #onLog: (event: LogEvent) => void;
  #timer: NodeJS.Timeout | undefined;

  constructor(findNotReady: () => NotReady | undefined, onLog: (event: LogEvent) => void) {
    this.#findNotReady = findNotReady;
    this.#onLog = onLog;
  }

  /** Call it when the peer starts to wait for its catch-up. */
  schedule(): void {
    clearTimeout(this.#timer);
    this.#timer = setTimeout(() => this.#warn(), MAX_UNREACHABLE_WAIT_MS + MARGIN_MS).unref();
  }

  onClose(): void {
    clearTimeout(this.#timer);
  }

  #warn(): void {
    const notReady = this.#findNotReady();
    if (!notReady) return;
    const fields = { waitingFor: notReady.waitingFor, hint: NOT_READY_HINT };
    this.#onLog({ level: 'warn', event: 'not-ready', message: `not ready: ${notReady.reason}`, fields });
  }
}
