/** A promise, and the function that resolves it. */
export interface Latch {
  readonly promise: Promise<void>;
  readonly release: () => void;
}

export function createLatch(): Latch {
  let release!: () => void;
  const promise = new Promise<void>((resolve) => {
    release = resolve;
  });
  return { promise, release };
}
