import type { RefObject } from 'preact';
import { useLayoutEffect, useRef, useState } from 'preact/hooks';

/** Always what was given last: for listeners that are added once. */
export function useLatest<T>(value: T): { readonly current: T } {
  const latest = useRef(value);
  latest.current = value;
  return latest;
}

export function useWindowEvent<K extends keyof WindowEventMap>(
  name: K,
  listener: (event: WindowEventMap[K]) => void,
): void {
  const latest = useLatest(listener);
  useLayoutEffect(() => {
    const ended = new AbortController();
    addEventListener(name, (event) => latest.current(event), { signal: ended.signal });
    return () => ended.abort();
  }, [name]);
}

/** Single keys, unless what has the focus takes them. */
export function useKeys(actions: Readonly<Record<string, () => void>>): void {
  useWindowEvent('keydown', (event) => {
    const { key, target, ctrlKey, metaKey, altKey, defaultPrevented } = event;
    const action = actions[key.length === 1 ? key.toLowerCase() : key];
    const takers = `input:not([type=range]), textarea, select, dialog${key === ' ' ? ', button, summary' : ''}`;
    if (!action || ctrlKey || metaKey || altKey || defaultPrevented) return;
    // Who was typing when the page lost its peer has lost the focus too.
    if (document.querySelector('main > [hidden]')) return;
    if (target instanceof Element && target.closest(takers)) return;
    event.preventDefault();
    action();
  });
}

export interface PollResult<T> {
  /** The last answer: it stays while others fail, and until the first one for other inputs has come. */
  readonly value: T | undefined;
  readonly error: Error | undefined;
  /** Asks now. */
  readonly refresh: () => void;
}

/**
 * Asks now, whenever one of `inputs` changes, and again after each answer; not while the page is hidden.
 * @param pauseMs `Infinity`: not again
 */
export function usePoll<T>(
  ask: (superseded: AbortSignal) => Promise<T>,
  pauseMs: number,
  inputs: readonly unknown[],
): PollResult<T> {
  const [state, setState] = useState<Omit<PollResult<T>, 'refresh'>>({ value: undefined, error: undefined });
  const [turn, setTurn] = useState(0);
  const latest = useLatest(ask);
  useLayoutEffect(() => {
    const ended = new AbortController();
    const { signal } = ended;
    const poll = (): void => {
      if (signal.aborted) return;
      if (document.hidden) return document.addEventListener('visibilitychange', poll, { once: true, signal });
      latest.current(signal).then(
        (value) => take({ value, error: undefined }),
        (error: unknown) => take({ error: error as Error }),
      );
    };
    const take = (changes: Partial<typeof state>): void => {
      if (signal.aborted) return;
      setState((former) => ({ ...former, ...changes }));
      if (pauseMs < Infinity) setTimeout(poll, pauseMs);
    };
    poll();
    return () => ended.abort();
  }, [turn, pauseMs, ...inputs]);
  return { ...state, refresh: () => setTurn((count) => count + 1) };
}

/** The width of an element in pixels: pictures are drawn to it, so that their texts keep their size. */
export function useWidth(): [RefObject<HTMLDivElement | null>, number] {
  const box = useRef<HTMLDivElement>(null);
  const [width, setWidth] = useState(300);
  useLayoutEffect(() => {
    const element = box.current as HTMLDivElement;
    const observer = new ResizeObserver(() => requestAnimationFrame(() => setWidth(element.clientWidth)));
    setWidth(element.clientWidth);
    observer.observe(element);
    return () => observer.disconnect();
  }, []);
  return [box, width];
}
