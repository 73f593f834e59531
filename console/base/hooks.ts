import type { RefObject } from 'preact';
import { useLayoutEffect, useRef, useState } from 'preact/hooks';

/** The width in pixels for the first render, before the element can be measured. */
const UNMEASURED_WIDTH = 300;

/** Returns a ref to the latest value, for listeners that are registered only once. */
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
    const abort = new AbortController();
    addEventListener(name, (event) => latest.current(event), { signal: abort.signal });
    return () => abort.abort();
  }, [name]);
}

/**
 * Registers single-key keyboard shortcuts. A shortcut is ignored if the focused element handles the key press
 * itself.
 */
export function useKeys(actions: Readonly<Record<string, () => void>>): void {
  useWindowEvent('keydown', (event) => {
    const { key, target, ctrlKey, metaKey, altKey, defaultPrevented } = event;
    const shortcut = key.length === 1 ? key.toLowerCase() : key;
    const action = actions[shortcut];
    if (!action || defaultPrevented) return;
    if (ctrlKey || metaKey || altKey) return;
    let interactiveSelector = 'input:not([type=range]), textarea, select, dialog';
    if (key === ' ') interactiveSelector += ', button, summary';
    // Ignore shortcuts while the page is hidden after a lost connection. Hiding the page removes the focus
    // from its inputs, so a user who is still typing would trigger shortcuts by accident.
    if (document.querySelector('main > [hidden]')) return;
    if (target instanceof Element && target.closest(interactiveSelector)) return;
    event.preventDefault();
    action();
  });
}

export interface PollResult<T> {
  /**
   * The last successful result. It stays available after a failed poll. When `inputs` change, it also stays
   * available until a new result arrives.
   */
  readonly value: T | undefined;
  readonly error: Error | undefined;
  /** Polls immediately. */
  readonly refresh: () => void;
}

/**
 * Calls `load` on mount, whenever one of `inputs` changes, and again `pauseMs` after each result. Polling
 * pauses while the browser tab is hidden.
 * @param pauseMs `Infinity` disables periodic polling
 */
export function usePoll<T>(
  load: (superseded: AbortSignal) => Promise<T>,
  pauseMs: number,
  inputs: readonly unknown[],
): PollResult<T> {
  const [state, setState] = useState<Omit<PollResult<T>, 'refresh'>>({ value: undefined, error: undefined });
  const [refreshCount, setRefreshCount] = useState(0);
  const latest = useLatest(load);
  useLayoutEffect(() => {
    const abort = new AbortController();
    const { signal } = abort;
    const poll = (): void => {
      if (signal.aborted) return;
      if (document.hidden) {
        document.addEventListener('visibilitychange', poll, { once: true, signal });
        return;
      }
      latest.current(signal).then(
        (value) => update({ value, error: undefined }),
        (error: unknown) => update({ error: error as Error }),
      );
    };
    const update = (changes: Partial<typeof state>): void => {
      if (signal.aborted) return;
      setState((previous) => ({ ...previous, ...changes }));
      if (pauseMs < Infinity) setTimeout(poll, pauseMs);
    };
    poll();
    return () => abort.abort();
  }, [refreshCount, pauseMs, ...inputs]);
  return { ...state, refresh: () => setRefreshCount((count) => count + 1) };
}

/**
 * Tracks an element's width in pixels. Charts are drawn at exactly this width, because scaling a chart would
 * also change the size of its text.
 */
export function useWidth(): [RefObject<HTMLDivElement | null>, number] {
  const box = useRef<HTMLDivElement>(null);
  const [width, setWidth] = useState(UNMEASURED_WIDTH);
  useLayoutEffect(() => {
    const element = box.current as HTMLDivElement;
    const measure = (): void => setWidth(element.clientWidth);
    const observer = new ResizeObserver(() => requestAnimationFrame(measure));
    measure();
    observer.observe(element);
    return () => observer.disconnect();
  }, []);
  return [box, width];
}
