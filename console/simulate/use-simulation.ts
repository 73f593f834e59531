import { useLayoutEffect, useRef, useState } from 'preact/hooks';
import type { BroadcastComparison } from '../../simulator/flood-vs-tree/compare.ts';
import type { BroadcastScenario } from '../../simulator/flood-vs-tree/scenario.ts';
import type { WorkerMessage } from './worker/main.ts';

interface Run {
  /** The latest result. It stays available while the next simulation runs. */
  readonly result?: BroadcastComparison | undefined;
  /** Progress from 0 to 1, while running. */
  readonly share?: number;
  readonly error?: Error;
}

/**
 * Runs a scenario in a web worker. If the previous worker is idle, it is reused, because its code is already
 * JIT-compiled. If it is still busy, it cannot receive messages, so it is terminated and replaced.
 */
export function useSimulation(scenario: BroadcastScenario): Run & { readonly retry: () => void } {
  const [run, setRun] = useState<Run>({ share: 0 });
  const [attempt, setAttempt] = useState(0);
  const idle = useRef<Worker | undefined>(undefined);
  useLayoutEffect(() => {
    const worker = idle.current ?? new Worker(new URL('worker.js', import.meta.url), { type: 'module' });
    const advance = (share: number): void => setRun(({ result }) => ({ result, share }));
    idle.current = undefined;
    worker.onmessage = ({ data }: MessageEvent<WorkerMessage>): void => {
      if (typeof data === 'number') {
        advance(data);
        return;
      }
      idle.current = worker;
      setRun({ result: data });
    };
    worker.onerror = (event: Event) => {
      event.preventDefault();
      const reason =
        event instanceof ErrorEvent ? event.message : 'the simulator could not be loaded from the peer';
      setRun({ error: new Error(reason) });
    };
    advance(0);
    worker.postMessage(scenario);
    return () => {
      worker.onmessage = null;
      worker.onerror = null;
      if (idle.current !== worker) worker.terminate();
    };
  }, [JSON.stringify(scenario), attempt]);
  // The cleanup function terminates the idle worker when the page unmounts.
  useLayoutEffect(() => () => idle.current?.terminate(), []);
  return { ...run, retry: () => setAttempt(attempt + 1) };
}
