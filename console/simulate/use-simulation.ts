import { useLayoutEffect, useRef, useState } from 'preact/hooks';
import type { BroadcastComparison } from '../../simulator/flood-vs-tree/compare.js';
import type { BroadcastScenario } from '../../simulator/flood-vs-tree/scenario.js';
import type { WorkerMessage } from './worker/main.js';

interface Run {
  /** It stays until the next one is there. */
  readonly result?: BroadcastComparison | undefined;
  /** Of 1, while it runs. */
  readonly share?: number;
  readonly error?: Error;
}

/** Plays a scenario in a worker. One that is done is kept, as its code is warm; one that is busy hears nothing, and is ended. */
export function useSimulation(scenario: BroadcastScenario): Run & { readonly again: () => void } {
  const [run, setRun] = useState<Run>({ share: 0 });
  const [turn, setTurn] = useState(0);
  const idle = useRef<Worker | undefined>(undefined);
  useLayoutEffect(() => {
    const worker = idle.current ?? new Worker(new URL('worker.js', import.meta.url), { type: 'module' });
    const advance = (share: number): void => setRun(({ result }) => ({ result, share }));
    idle.current = undefined;
    worker.onmessage = ({ data }: MessageEvent<WorkerMessage>): void => {
      if (typeof data === 'number') return advance(data);
      idle.current = worker;
      setRun({ result: data });
    };
    worker.onerror = (event: Event) => {
      event.preventDefault();
      const why =
        event instanceof ErrorEvent ? event.message : 'the simulator could not be loaded from the peer';
      setRun({ error: new Error(why) });
    };
    advance(0);
    worker.postMessage(scenario);
    return () => {
      worker.onmessage = worker.onerror = null;
      if (idle.current !== worker) worker.terminate();
    };
  }, [JSON.stringify(scenario), turn]);
  useLayoutEffect(() => () => idle.current?.terminate(), []);
  return { ...run, again: () => setTurn(turn + 1) };
}
